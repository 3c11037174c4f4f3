package interop

import (
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// The script of a pub/sub application takes the Redis ports of two proxies, and keeps its connections open until its
// standard input ends. For each line of input it runs one round of checks, and then prints "ok". It exits with an error
// if a check fails or a connection is lost. The scripts have no deadlines of their own.

// A round runs one round of an application's checks, on the connections that the application already has.
type round func() error

func rueidisProgram() string { return filepath.Join(scratch, "rueidis") }

// TestPubSub checks applications that depend on pub/sub, keyspace notifications or client-side caching. Each
// application uses two proxies, and keeps its subscriptions while the leader is killed.
func TestPubSub(t *testing.T) {
	needs(t)
	t.Parallel()
	f := newTestCluster(t, 3, 2, "-timeout", "60s") // an election can take long on a busy machine
	socketIO := script("socketio.js", "node", "npm")
	socketIO.modules = []string{"socket.io@4.8.4", "socket.io-client@4.8.4", "@socket.io/redis-adapter@8.3.0",
		"ioredis@6.2.0"}
	rounds := make(map[string]round)
	for _, w := range []framework{
		socketIO,
		script("celery_tasks.py", "/usr/bin/python3", "/usr/share/doc/python3-celery", "/usr/share/doc/python3-redis"),
		script("actioncable.rb", "/usr/bin/ruby", "/usr/share/doc/ruby-actioncable", "/usr/share/doc/ruby-redis"),
		{name: "rueidis", command: []string{rueidisProgram()}, needs: []string{rueidisProgram()}},
	} {
		t.Run(w.name, func(t2 *testing.T) {
			needs(t2, w.needs...)
			w.installModules(t, t2)
			next := w.startRounds(t, f)
			testutil.OK(t2, next())
			rounds[w.name] = next
		})
	}
	t.Run("Spring Session", func(t2 *testing.T) {
		next, err := startSpringSession(t, f)
		testutil.OK(t2, err)
		testutil.OK(t2, next())
		rounds["Spring Session"] = next
	})
	t.Run("with the leader killed", func(t *testing.T) {
		leader := f.waitForLeader(t)
		var recovered atomic.Bool // once this is set, each application runs one last round
		var running sync.WaitGroup
		defer running.Wait()
		defer recovered.Store(true)
		for name, next := range rounds {
			running.Go(func() {
				for last := false; !last; {
					last = recovered.Load()
					if err := next(); err != nil {
						t.Errorf("%s: %v", name, err)
						return
					}
				}
			})
		}
		leader.Kill()
		f.waitForLeader(t)
	})
}

// startRounds starts the script of a pub/sub application against the cluster f, and returns a function that runs one
// round of the script.
func (w *framework) startRounds(t *testing.T, f *testCluster) round {
	ask := w.startDialog(t, port(f.places[0].redis), port(f.places[1].redis))
	return func() error {
		response, err := ask("")
		if err == nil && response != "ok" {
			return fmt.Errorf("the round printed %q, want ok", response)
		}
		return err
	}
}
