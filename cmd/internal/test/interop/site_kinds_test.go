package interop

import (
	"context"
	cryptotls "crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// A siteKind describes a web site that TestSitesInAnOutage runs.
type siteKind struct {
	name  string
	needs []string
	// prepare returns the site's processes, which use the store at the given endpoints, and its pages.
	prepare func(t *testing.T, at endpoints) ([]instance, []*sitePage)
}

// siteKinds lists the sites. Their libraries have default settings, except in lockingPHPSite.
// Database 0 also holds the jobs of Celery.
func siteKinds() []siteKind {
	const doc = "/usr/share/doc/"
	django := []string{"gunicorn", doc + "python3-django-redis"}
	fpm := []string{"apache2", doc + "php-fpm", doc + "php-redis"}
	return []siteKind{
		{"Django", django, djangoSite(1)},
		{"Django beside Celery", django, djangoSite(0)},
		{"PHP-FPM", fpm, phpSite},
		{"PHP-FPM with locks", fpm, lockingPHPSite},
		{"Express", []string{"node", "npm"}, expressSite},
		{"Apache TLS, Redis", []string{"apache2", "openssl"}, tlsSite("redis")},
		{"Apache TLS, memcached", []string{"apache2", "openssl"}, tlsSite("memcache")},
	}
}

// siteFile returns the absolute path of a file in testdata/sites.
func siteFile(name string) string {
	return testutil.SourcePath(filepath.Join("cmd/internal/test/interop/testdata/sites", name))
}

func freeAddress(t *testing.T) string {
	at, err := procs.FreeAddresses(1)
	testutil.OK(t, err)
	return at[0]
}

// httpPages returns the three pages of an application in testdata/sites. A page's URL is base followed by its name.
func httpPages(base string) []*sitePage {
	browser := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: testutil.Timeout}
	get := func(name string) func(context.Context) (string, error) {
		return func(ctx context.Context) (string, error) {
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, base+name, nil)
			if err != nil {
				return "", err
			}
			response, err := browser.Do(request)
			if err != nil {
				return "", err
			}
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			if err == nil && response.StatusCode != http.StatusOK {
				err = fmt.Errorf("%s: %.100q", response.Status, body)
			}
			return string(body), err
		}
	}
	return []*sitePage{
		{name: "plain", load: get("plain"), inOutage: "ok"},
		{name: "cached", load: get("cached"), inOutage: "uncached"},
		{name: "session", load: get("session")},
	}
}

// djangoSite returns the function that prepares a Django site with synchronous workers, which uses the database db.
func djangoSite(db int) func(*testing.T, endpoints) ([]instance, []*sitePage) {
	return func(t *testing.T, at endpoints) ([]instance, []*sitePage) {
		listen := freeAddress(t)
		gunicorn := procs.Process{Name: "gunicorn",
			Command: []string{"gunicorn", "--workers", "3", "--preload", "--bind", listen, "--chdir", siteFile("."),
				"django_site"},
			Env: []string{fmt.Sprintf("REDIS_URL=redis://%s/%d", at.redis, db), "PYTHONDONTWRITEBYTECODE=1"}}
		return []instance{{gunicorn, listen}}, httpPages("http://" + listen + "/")
	}
}

// fpmConf is a configuration template for PHP-FPM.
const fpmConf = `
error_log = %s/log
[site]
listen = %s
pm = static
pm.max_children = %d
env[REDIS_PORT] = %s
`

// fastCGIConf is a configuration template for an Apache httpd that passes all requests to PHP-FPM.
const fastCGIConf = `
ServerRoot /usr/lib/apache2
ServerName interop.test
PidFile %[1]s/pid
Mutex file:%[1]s
ErrorLog %[1]s/log
Listen %[2]s
LoadModule mpm_event_module modules/mod_mpm_event.so
LoadModule authz_core_module modules/mod_authz_core.so
LoadModule proxy_module modules/mod_proxy.so
LoadModule proxy_fcgi_module modules/mod_proxy_fcgi.so
User www-data
Group www-data
DocumentRoot %[1]s
ProxyPass / "fcgi://%[3]s%[4]s/"
`

func phpSite(t *testing.T, at endpoints) ([]instance, []*sitePage) { return fpmSite(t, at) }

// lockingPHPSite has the settings of docs/web-sessions.md, whose wait for a lock must not use up the workers.
func lockingPHPSite(t *testing.T, at endpoints) ([]instance, []*sitePage) {
	dir := t.TempDir()
	saveGuideBlock(t, " start_session.php", filepath.Join(dir, "start_session.php"), at)
	return fpmSite(t, at, "-c", guidePHPSettings(t, "redis", at), "-d", "include_path="+dir)
}

// fpmSite prepares a site whose PHP-FPM has the given additional flags.
func fpmSite(t *testing.T, at endpoints, flags ...string) ([]instance, []*sitePage) {
	const workers = 5 // the most that Debian's default pool has
	instances, url := fpmPool(t, at, workers, flags...)
	return instances, httpPages(url + "site.php?page=")
}

// fpmPool prepares a PHP-FPM with one pool and the given additional flags, and returns the URL of testdata/sites.
func fpmPool(t *testing.T, at endpoints, workers int, flags ...string) (_ []instance, url string) {
	programs, err := filepath.Glob("/usr/sbin/php-fpm*") // The program's name includes PHP's version.
	if err != nil || len(programs) == 0 {
		testutil.Missing(t, "there is no php-fpm in /usr/sbin")
	}
	command := append([]string{programs[len(programs)-1], "--nodaemonize"}, flags...)
	if os.Geteuid() == 0 {
		command = append(command, "--allow-to-run-as-root")
	}
	fpm := configured(t, "php-fpm", append(command, "--fpm-config"), func(dir, listen string) string {
		return fmt.Sprintf(fpmConf, dir, listen, workers, port(at.redis))
	})
	apache := configured(t, "apache2", []string{"apache2", "-X", "-f"}, func(dir, listen string) string {
		return fmt.Sprintf(fastCGIConf, dir, listen, fpm.at, siteFile("."))
	})
	return []instance{fpm, apache}, "http://" + apache.at + "/"
}

// installExpress installs Express and its Redis session store, and returns the directory of the modules.
func installExpress(t *testing.T) string {
	w := framework{modules: []string{"express@5.3.0", "express-session@1.19.0", "connect-redis@11.0.0", "redis@6.4.0"}}
	w.installModules(t, t)
	return filepath.Join(w.moduleDir, "node_modules")
}

func expressSite(t *testing.T, at endpoints) ([]instance, []*sitePage) {
	listen := freeAddress(t)
	node := procs.Process{Name: "Express",
		Command: []string{"node", siteFile("express_site.js"), port(listen), "redis://" + at.redis + "/3"},
		Env:     []string{"NODE_PATH=" + installExpress(t)}}
	return []instance{{node, listen}}, httpPages("http://" + listen + "/")
}

// tlsSite returns the function that prepares an Apache httpd whose TLS session cache is the named module. Its only page
// is a full handshake of TLS 1.2, which httpd finishes after it has stored the session.
func tlsSite(module string) func(*testing.T, endpoints) ([]instance, []*sitePage) {
	return func(t *testing.T, at endpoints) ([]instance, []*sitePage) {
		makeCertificate(t)
		apache := httpd(module).start(t, at)
		dialer := cryptotls.Dialer{Config: &cryptotls.Config{ServerName: host, MaxVersion: cryptotls.VersionTLS12,
			InsecureSkipVerify: true}} // The certificate is self-signed.
		handshake := func(ctx context.Context) (string, error) {
			conn, err := dialer.DialContext(ctx, "tcp", apache.at)
			if err == nil {
				conn.Close()
			}
			return "ok", err
		}
		return []instance{apache}, []*sitePage{{name: "handshake", load: handshake, inOutage: "ok"}}
	}
}
