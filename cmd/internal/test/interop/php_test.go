package interop

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// counter is a PHP script that increments and prints a counter in its session. It fails explicitly if the session
// cannot be started or written, because PHP itself only warns about a failed write.
const counter = `session_id($argv[1]); if (!session_start()) { echo "no session"; exit(1); }
	$_SESSION["n"] = ($_SESSION["n"] ?? 0) + 1; $n = $_SESSION["n"]; error_clear_last();
	if (!session_write_close() || error_get_last()) { echo "not written"; exit(1); } echo $n;`

var (
	phpMemcached = program{
		name: "PHP memcached", needs: []string{"php", "/usr/share/doc/php-memcached"}, store: "memcached",
		visits: pages(pageOf("PHP memcached", "session.save_handler=memcached", "memcached.sess_lock_retries=200"),
			pageOf("PHP memcached, text", "session.save_handler=memcached", "memcached.sess_lock_retries=200",
				"memcached.sess_binary_protocol=0")),
	}
	phpRedis = program{
		name: "PHP redis", needs: []string{"php", "/usr/share/doc/php-redis"}, store: "redis",
		visits: pages(pageOf("PHP redis", "session.save_handler=redis"),
			// This wait for the lock is one round of start_session.php in docs/web-sessions.md.
			pageOf("PHP redis, locks", "session.save_handler=redis", "redis.session.locking_enabled=1",
				"redis.session.lock_wait_time=20000", "redis.session.lock_retries=100")),
	}
)

// A phpPage runs the PHP counter script with a particular set of ini settings.
type phpPage struct {
	name     string
	settings []string
}

func pageOf(name string, settings ...string) phpPage { return phpPage{name, settings} }

// open runs a PHP script that increments a counter in the given PHP session, and returns the new count. PHP stores the
// session at the given cache addresses.
func (p phpPage) open(ctx context.Context, at endpoints, session string) (int, error) {
	path := at.memcached
	if strings.Contains(p.name, "redis") {
		path = "tcp://" + at.redis
	}
	var args []string
	for _, s := range append([]string{"session.use_cookies=0", "session.cache_limiter=", "display_errors=0",
		// PHP also uses this limit as the lifetime of a session lock. A lock whose grant never reached PHP therefore
		// expires after 10 seconds.
		"max_execution_time=10",
		"session.save_path=" + path}, p.settings...) {
		args = append(args, "-d", s)
	}
	out, err := exec.CommandContext(ctx, "php", append(args, "-r", counter, "--", session)...).Output()
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	if err != nil {
		return 0, fmt.Errorf("PHP script failed with %w: %s", err, out[max(0, len(out)-30):])
	}
	return strconv.Atoi(strings.TrimSpace(string(out)))
}

// pages returns a function that creates one user scenario (visit) per PHP page. Each scenario starts a PHP session
// through one proxy and continues it through the other proxy.
func pages(all ...phpPage) func(*testing.T, [2]string, [2]endpoints) []*visit {
	return func(t *testing.T, _ [2]string, places [2]endpoints) (visits []*visit) {
		for _, p := range all {
			var sessions atomic.Int32
			// The variable "known" is the last confirmed value of the PHP session's counter. The variable "unknown" is
			// the number of failed requests since then, each of which may have incremented the counter.
			var known, unknown int
			session := func() string { return fmt.Sprintf("%s%d", strings.Map(letters, p.name), sessions.Load()) }
			v := &visit{
				name: p.name, heavy: true,
				write: func(ctx context.Context) error {
					sessions.Add(1)
					n, err := p.open(ctx, places[0], session())
					if err == nil && n != 1 {
						err = fmt.Errorf("counter of a new session is %d, want 1", n)
					}
					known, unknown = n, 0
					return err
				},
				lookup: func(ctx context.Context) (bool, error) {
					// An earlier lookup found the PHP session missing. That lookup also created a new session, which
					// another lookup would find. So keep reporting "not found" without asking PHP.
					if known == 0 {
						return false, nil
					}
					n, err := p.open(ctx, places[1], session())
					switch {
					case err != nil:
						unknown++
						return false, err
					case n == 1:
						known = 0
						return false, nil
					case n <= known || n > known+1+unknown:
						return false, fmt.Errorf("counter went to %d from %d, with %d failed requests in between",
							n, known, unknown)
					}
					known, unknown = n, 0
					return true, nil
				},
			}
			if strings.Contains(strings.Join(p.settings, " "), "lock") {
				v.concurrent = func(ctx context.Context) error { return p.checkLocking(ctx, places, v.name) }
			}
			visits = append(visits, v)
		}
		return visits
	}
}

// checkLocking increments one PHP session's counter concurrently through both proxies, and checks that session locking
// prevents lost updates. It tries up to five times, because a lock can expire early on a busy machine.
func (p phpPage) checkLocking(ctx context.Context, places [2]endpoints, name string) (err error) {
	p.settings = append(slices.Clone(p.settings), "redis.session.lock_retries=1000")
	for i := range 5 {
		if err = p.together(ctx, places, fmt.Sprintf("%scrowd%d", strings.Map(letters, name), i)); err == nil {
			return nil
		}
	}
	return err
}

func (p phpPage) together(ctx context.Context, places [2]endpoints, session string) error {
	const pages = 10
	var all sync.WaitGroup
	var answered atomic.Int32
	for i := range pages {
		all.Go(func() {
			if _, err := p.open(ctx, places[i%2], session); err == nil {
				answered.Add(1)
			}
		})
	}
	all.Wait()
	n, err := p.open(ctx, places[0], session)
	if err == nil && n <= int(answered.Load()) {
		err = fmt.Errorf("lost update: %d of %d requests succeeded, but the next got %d", answered.Load(), pages, n)
	}
	return err
}

// letters is a strings.Map function that drops spaces and commas, which are invalid in a PHP session ID.
func letters(r rune) rune {
	if r == ' ' || r == ',' {
		return -1
	}
	return r
}
