package interop

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// An application in testdata/logins has one page, which writes to the user's session and says "member" or "stranger".
// The query "?login" logs in, and "?logout" logs out. With "?slow=SECONDS", the page opens the session, creates the
// file $SITE/slow, and then takes that long. The application has its own name and lifetime for the cookie.
//
// The application loads the files of docs/web-sessions.md from the directory $SITE. If $CONTROL is set, it uses its
// framework's default settings with the Redis server at that URL instead.

// A loginSite describes how to run an application in testdata/logins.
type loginSite struct {
	name  string
	needs []string
	// guideFiles names the files that the guide shows for the framework.
	guideFiles []string
	// edits holds pairs of old and new text, for the changes to those files that the guide asks for.
	edits []string
	// losesLogins is true if the guide says that the framework's default settings log users out.
	losesLogins bool
	// guardsLogout is true if a page that is still running cannot undo a logout.
	guardsLogout bool
	// awaitsProxy is true if pages wait for a proxy that refuses connections.
	awaitsProxy bool
	server      loginServer
}

// A loginServer returns a web server that listens at the address listen, and uses the store at the given endpoints.
type loginServer func(t *testing.T, listen string, at endpoints) procs.Process

// These sites have their own settings in a file that the guide shows.
const (
	ownRailsSettings   = `Site.config.session_store :cache_store, key: "shop_login", expire_after: 30 * 86400`
	ownExpressSettings = `name: "shop_login", cookie: {maxAge: 30 * 86400_000},`
)

func loginSites() []loginSite {
	const doc = "/usr/share/doc/"
	phpFiles := []string{"start_session.php"}
	symfony := []string{"php", doc + "php-redis", "/usr/share/php/Predis", doc + "php-symfony-framework-bundle",
		doc + "php-symfony-yaml"}
	symfonyFiles := []string{"src/LoginHandler.php", "config/packages/framework.yaml"}
	withoutPHPRedis := []string{"-n", "-dextension=ctype", "-dextension=tokenizer", "-dextension=mbstring",
		"-dextension=iconv", "-dextension=dom", "-dextension=xml"}
	return []loginSite{
		{name: "Django", needs: []string{doc + "python3-django-redis"}, losesLogins: true, guardsLogout: true,
			guideFiles: []string{"settings.py", "login_store.py"},
			server:     scriptServer("/usr/bin/python3", "django_site.py")},
		{name: "Rails", needs: []string{doc + "ruby-railties", doc + "ruby-redis"}, losesLogins: true,
			guideFiles: []string{"config/initializers/session_store.rb"},
			server:     scriptServer("/usr/bin/ruby", "rails_site.rb"),
			edits:      []string{"# config/", ownRailsSettings + "\n# config/"}},
		{name: "PHP", needs: []string{"php", doc + "php-redis"}, losesLogins: true, guardsLogout: true,
			guideFiles: phpFiles, server: plainPHPServer("redis")},
		{name: "PHP on memcached", needs: []string{"php", doc + "php-memcached"}, guardsLogout: true,
			guideFiles: phpFiles, server: plainPHPServer("memcached")},
		{name: "Symfony", needs: symfony, losesLogins: true,
			guideFiles: symfonyFiles, server: phpServer("symfony_site.php")},
		{name: "Symfony with Predis", needs: symfony, losesLogins: true,
			guideFiles: symfonyFiles, server: phpServer("symfony_site.php", withoutPHPRedis...)},
		{name: "Laravel", needs: []string{"php", doc + "php-redis", "/usr/share/php/Illuminate/Redis"},
			guideFiles: []string{".env"}, server: phpServer("laravel_site.php")},
		{name: "Express", needs: []string{"node", "npm"}, awaitsProxy: true,
			guideFiles: []string{"logins.mjs"}, server: expressServer,
			edits: []string{"// Keep your other options", ownExpressSettings + " //"}},
	}
}

// A runningSite is a loginSite whose web servers have started. Browsers send the same cookies to all its servers,
// because cookies ignore the port.
type runningSite struct {
	loginSite
	url        string // url is a server with the guide's settings.
	controlURL string // controlURL is a server without them.
	// slowURL is a server with the guide's settings, whose slow pages leave a worker for url. slowDir is its $SITE.
	slowURL, slowDir string
}

// startLoginSites starts the installed sites.
func startLoginSites(t *testing.T, at endpoints) (sites []runningSite) {
	for _, site := range loginSites() {
		installed := false
		t.Run(site.name+" is installed", func(t *testing.T) {
			needs(t, site.needs...)
			installed = true
		})
		if !installed {
			continue
		}
		s := runningSite{loginSite: site, slowDir: t.TempDir()}
		s.controlURL = site.start(t, t.TempDir(), at, "CONTROL=redis://"+at.redis)
		s.slowURL = site.start(t, s.slowDir, at)
		s.url = s.slowURL
		if slices.Contains(site.needs, "php") { // PHP's built-in server has only one worker.
			s.url = site.start(t, s.slowDir, at)
		}
		sites = append(sites, s)
	}
	return sites
}

func (s runningSite) newUser() *loginUser { return &loginUser{site: s.name, url: s.url} }

func (s runningSite) newControlUser() *loginUser {
	return &loginUser{site: s.name + " without the settings", url: s.controlURL}
}

// start runs the site in dir with the additional environment variables env until the test ends, and returns its URL.
func (s loginSite) start(t *testing.T, dir string, at endpoints, env ...string) string {
	listen := freeAddress(t)
	for _, name := range s.guideFiles {
		saveGuideBlock(t, " "+name, filepath.Join(dir, name), at, s.edits...)
	}
	if slices.Contains(s.needs, "npm") { // An ES module finds its imports only in or above its own directory.
		testutil.OK(t, os.Symlink(installExpress(t), filepath.Join(dir, "node_modules")))
	}
	server := s.server(t, listen, at)
	server.Name = s.name
	server.Env = slices.Concat(server.Env, env, []string{"SITE=" + dir})
	return startWebServer(t, instance{server, listen})
}

func loginFile(name string) string {
	return testutil.SourcePath(filepath.Join("cmd/internal/test/interop/testdata/logins", name))
}

func scriptServer(interpreter, script string) loginServer {
	return func(_ *testing.T, listen string, _ endpoints) procs.Process {
		return procs.Process{Command: []string{interpreter, loginFile(script), port(listen)}}
	}
}

func phpServer(script string, flags ...string) loginServer {
	return func(_ *testing.T, listen string, _ endpoints) procs.Process {
		php := []string{"php", "-d", "display_errors=0", "-S", listen}
		return procs.Process{Command: slices.Concat(php, flags, []string{loginFile(script)})}
	}
}

// plainPHPServer runs PHP in strict mode.
func plainPHPServer(handler string) loginServer {
	return func(t *testing.T, listen string, at endpoints) procs.Process {
		settings := []string{"-c", guidePHPSettings(t, handler, at), "-d", "session.use_strict_mode=1"}
		return phpServer("php_site.php", settings...)(t, listen, at)
	}
}

func expressServer(t *testing.T, listen string, _ endpoints) procs.Process {
	return procs.Process{Command: []string{"node", loginFile("express_site.js"), port(listen)},
		Env: []string{"NODE_PATH=" + installExpress(t), "SESSION_SECRET=only for this test"}}
}
