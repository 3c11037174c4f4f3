package interop

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/internal/test/npm"
	"github.com/distcache/distcache/internal/test/testutil"
)

// A framework is a test script for a third-party web framework. The script exercises the framework's use of Redis
// through two dc_client proxies, and fails if a result is wrong.
type framework struct {
	name string
	// command is the command line that runs the script. The Redis ports of the two proxies are appended to it.
	command []string
	needs   []string
	modules []string // npm modules to install
	// moduleDir is the directory in which the npm modules have been installed.
	moduleDir string
	env       []string // additional environment variables
}

// script returns a framework that runs the named file from testdata/frameworks.
func script(name, interpreter string, needs ...string) framework {
	command := []string{interpreter, filepath.Join("testdata", "frameworks", name)}
	return framework{name: name, command: command, needs: append(needs, interpreter)}
}

func frameworks() []framework {
	node := script("node.js", "node", "npm")
	node.modules = []string{"ioredis@6.2.0", "redis@6.4.0", "connect-redis@11.0.0", "express-session@1.19.0",
		"rate-limiter-flexible@11.10.0", "redlock@4.2.0"}
	return []framework{
		script("symfony.php", "php", "/usr/share/php/Symfony/Component/Cache", "/usr/share/php/Symfony/Component/Lock",
			"/usr/share/doc/php-redis"),
		script("laravel.php", "php", "/usr/share/php/Illuminate/Redis", "/usr/share/doc/php-redis"),
		script("python.py", "/usr/bin/python3", "/usr/share/doc/python3-django-redis",
			"/usr/share/doc/python3-flask-limiter"),
		script("rails.rb", "/usr/bin/ruby", "/usr/share/doc/ruby-activesupport", "/usr/share/doc/ruby-redis"),
		script("elsewhere.py", "/usr/bin/python3", "/usr/share/doc/python3-redis"),
		node,
		{name: "redsync", command: []string{goClients(), "redsync"}, needs: []string{goClients()}},
	}
}

// TestFrameworks runs each framework script once on its own, and then runs all scripts repeatedly while the leader is
// killed.
func TestFrameworks(t *testing.T) {
	needs(t)
	t.Parallel()
	f := newTestCluster(t, 3, 2, "-timeout", "20s") // an election can take long on a busy machine
	var all []func(context.Context) error
	for _, w := range frameworks() {
		t.Run(w.name, func(t2 *testing.T) {
			needs(t2, w.needs...)
			run := w.runner(t, t2, f)
			testutil.OK(t2, run(t2.Context()))
			all = append(all, run)
		})
	}
	t.Run("with the leader killed", func(t *testing.T) {
		// This flag is set once the killed leader is running again. Each script then runs one last time.
		var whole atomic.Bool
		var running sync.WaitGroup
		for _, run := range all {
			running.Go(func() {
				for last := false; !last; {
					last = whole.Load()
					if err := run(t.Context()); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		f.waitForLeader(t).Kill()
		f.ensureRunning(t)
		whole.Store(true)
		running.Wait()
	})
}

// importInstalled is a module with which scripts load an ES module, such as connect-redis 11. Their own "import" would
// not find the installed modules, because it ignores NODE_PATH.
const importInstalled = "module.exports = name => import(name);"

// moduleDirs maps each list of npm modules that has been installed to its directory.
var moduleDirs sync.Map

// installModules installs the framework's npm modules, unless an earlier test has done so. If the installation
// fails, it calls testutil.Missing for the subtest given as the second argument.
func (w *framework) installModules(t, skipped *testing.T) {
	if w.modules == nil {
		return
	}
	list := strings.Join(w.modules, " ")
	if dir, ok := moduleDirs.Load(list); ok {
		w.moduleDir = dir.(string)
		return
	}
	var err error
	w.moduleDir, err = os.MkdirTemp(scratch, "npm")
	testutil.OK(t, err)
	if err := npm.Install(t.Context(), w.moduleDir, w.modules); err != nil {
		testutil.Missing(skipped, "%v", err)
	}
	loader := filepath.Join(w.moduleDir, "node_modules", "import-installed.js")
	testutil.OK(t, os.WriteFile(loader, []byte(importInstalled), 0o644))
	moduleDirs.Store(list, w.moduleDir)
}

// cmd returns a command that runs the framework's script with the given arguments.
func (w *framework) cmd(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, w.command[0], slices.Concat(w.command[1:], args)...)
	cmd.Env = append(cmd.Environ(), "NODE_PATH="+filepath.Join(w.moduleDir, "node_modules"))
	cmd.Env = append(cmd.Env, w.env...)
	return cmd
}

// runner installs the framework's npm modules, and returns a function that runs the framework's test script against
// cluster f. If the installation fails, runner ends the subtest given as the second argument.
func (w *framework) runner(t, skipped *testing.T, f *testCluster) func(context.Context) error {
	w.installModules(t, skipped)
	return func(ctx context.Context) error {
		if out, err := w.cmd(ctx, port(f.places[0].redis), port(f.places[1].redis)).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", w.name, err, out)
		}
		return nil
	}
}
