package interop

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// A framework is a program that does on two machines what web frameworks do with databases, transactions, scripts and
// collections. It finds out by itself whether that has worked.
type framework struct {
	name    string
	command []string // which is given the port of each machine's Redis
	needs   []string
	modules []string // of npm
}

// script is a framework with a script in testdata.
func script(name, interpreter string, needs ...string) framework {
	command := []string{interpreter, filepath.Join("testdata", "frameworks", name)}
	return framework{name: name, command: command, needs: append(needs, interpreter)}
}

func frameworks() []framework {
	node := script("node.js", "node", "npm")
	node.modules = []string{"ioredis@6.2.0", "redis@6.4.0", "connect-redis@9.0.0", "express-session@1.19.0",
		"rate-limiter-flexible@11.6.2", "redlock@4.2.0"}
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

// TestFrameworks runs each script alone, and then all again and again while the leader is killed.
func TestFrameworks(t *testing.T) {
	needs(t)
	t.Parallel()
	f := newTestCluster(t, 3, 2, "-timeout", "20s") // a busy machine may be long without a leader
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
		var whole atomic.Bool // again, so that each script runs once more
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

// on is how to run the framework on the farm's machines. Without its modules the test is skipped.
func (w *framework) runner(t, skipped *testing.T, f *testCluster) func(context.Context) error {
	modules := t.TempDir()
	if w.modules != nil {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		args := append([]string{"install", "--no-audit", "--no-fund", "--prefix", modules}, w.modules...)
		if out, err := exec.CommandContext(ctx, "npm", args...).CombinedOutput(); err != nil {
			skipped.Skipf("npm does not install its modules: %v\n%s", err, out[max(0, len(out)-300):])
		}
	}
	return func(ctx context.Context) error {
		args := append(slices.Clone(w.command[1:]), port(f.places[0].redis), port(f.places[1].redis))
		cmd := exec.CommandContext(ctx, w.command[0], args...)
		cmd.Env = append(cmd.Environ(), "NODE_PATH="+filepath.Join(modules, "node_modules"))
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", w.name, err, out)
		}
		return nil
	}
}
