package interop

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
)

// An application in testdata/logins has one page, which writes to the user's session and says "member" or "stranger".
// The query "?login" logs in. The application loads the files of docs/web-sessions.md from the directory $SITE. If
// $CONTROL is set, it uses its framework's default settings with the Redis server at that address instead.

// A loginSite describes how to run an application in testdata/logins.
type loginSite struct {
	name  string
	needs []string
	// guideFiles names the files that the guide shows for the framework.
	guideFiles []string
	// hasControl is true if the guide says that the framework's default settings log users out.
	hasControl bool
	server     loginServer
}

// A loginServer returns a web server that listens at the address listen, and uses the store at the given endpoints.
type loginServer func(t *testing.T, listen string, at endpoints) procs.Process

func loginSites() []loginSite {
	const doc = "/usr/share/doc/"
	phpFiles := []string{"start_session.php"}
	return []loginSite{
		{name: "Django", needs: []string{doc + "python3-django-redis"}, hasControl: true,
			guideFiles: []string{"settings.py", "login_store.py"},
			server:     scriptServer("/usr/bin/python3", "django_site.py")},
		{name: "Rails", needs: []string{doc + "ruby-railties", doc + "ruby-redis"}, hasControl: true,
			guideFiles: []string{"config/initializers/session_store.rb"},
			server:     scriptServer("/usr/bin/ruby", "rails_site.rb")},
		{name: "PHP", needs: []string{"php", doc + "php-redis"}, hasControl: true,
			guideFiles: phpFiles, server: plainPHPServer("redis")},
		{name: "PHP on memcached", needs: []string{"php", doc + "php-memcached"},
			guideFiles: phpFiles, server: plainPHPServer("memcached")},
		{name: "Symfony", hasControl: true,
			needs: []string{"php", doc + "php-redis", doc + "php-symfony-framework-bundle",
				doc + "php-symfony-yaml"},
			guideFiles: []string{"src/LoginHandler.php", "config/packages/framework.yaml"},
			server:     phpServer("symfony_site.php")},
		{name: "Laravel", needs: []string{"php", doc + "php-redis", "/usr/share/php/Illuminate/Redis"},
			guideFiles: []string{".env"}, server: phpServer("laravel_site.php")},
		{name: "Express", needs: []string{"node", "npm"}, guideFiles: []string{"logins.js"}, server: expressServer},
	}
}

// start runs the site with the additional environment variables env until the test ends, and returns its URL.
func (s loginSite) start(t *testing.T, at endpoints, env ...string) string {
	dir, listen := t.TempDir(), freeAddress(t)
	for _, name := range s.guideFiles {
		saveGuideBlock(t, " "+name, filepath.Join(dir, name), at)
	}
	server := s.server(t, listen, at)
	server.Name = s.name
	server.Env = slices.Concat(server.Env, env, []string{"SITE=" + dir})
	return startWebServer(t, instance{server, listen})
}

func loginFile(name string) string {
	return testutil.SourcePath(filepath.Join("internal/e2e/interop/testdata/logins", name))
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

// plainPHPServer runs PHP in strict mode. Its locks expire early, so that the test need not wait for a lost release.
func plainPHPServer(handler string) loginServer {
	return func(t *testing.T, listen string, at endpoints) procs.Process {
		settings := []string{"-c", guidePHPSettings(t, handler, at), "-d", "session.use_strict_mode=1",
			"-d", "redis.session.lock_expire=2", "-d", "memcached.sess_lock_expire=2"}
		return phpServer("php_site.php", settings...)(t, listen, at)
	}
}

func expressServer(t *testing.T, listen string, _ endpoints) procs.Process {
	return procs.Process{Command: []string{"node", loginFile("express_site.js"), port(listen)},
		Env: []string{"NODE_PATH=" + installExpress(t), "SESSION_SECRET=only for this test"}}
}
