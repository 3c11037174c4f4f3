package replace

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

const (
	loginBytes      = 1 << 10
	writesPerSecond = 1000
	// workers is the number of connections. Each has its own share of the logins, and one request in flight.
	workers = 32
	// pipelineLength is how many commands a worker sends at once while it stores or checks all its logins.
	pipelineLength = 50
)

// users are the site's logged-in users.
type users struct {
	t        *testing.T
	conns    [workers]*workload.Conn
	shares   [workers][]int // the logins of each worker
	versions []int          // how often each login has been rewritten
	writes   atomic.Int64   // the number of acknowledged rewrites
}

// A request is a Redis command with the reply that it must get.
type request struct {
	command []string
	want    string
}

func (u *users) value(login int) string {
	return fmt.Sprintf("%*s", loginBytes, fmt.Sprint(login, u.versions[login]))
}

// key returns the key of a login. Like session IDs, the keys are in no order.
func key(login int) string { return fmt.Sprintf("login:%016x", rand.NewPCG(1, uint64(login)).Uint64()) }

func (u *users) write(login int) request {
	return request{[]string{"SETEX", key(login), "86400", u.value(login)}, "OK"}
}

func (u *users) read(login int) request { return request{[]string{"GET", key(login)}, u.value(login)} }

// do sends one request per login as a pipeline, and checks the replies. It never retries.
func (u *users) do(worker int, newRequest func(login int) request, logins ...int) error {
	var commands [][]string
	var wanted []string
	for _, login := range logins {
		r := newRequest(login)
		commands, wanted = append(commands, r.command), append(wanted, r.want)
	}
	if err := u.conns[worker].Send(commands...); err != nil {
		return err
	}
	for i, want := range wanted {
		got, err := u.conns[worker].Receive()
		if err != nil {
			return fmt.Errorf("%s of login %d: %w", commands[i][0], logins[i], err)
		}
		if got != want {
			return fmt.Errorf("login %d is lost or outdated", logins[i])
		}
	}
	return nil
}

// doForAll sends one request for every login.
func (u *users) doForAll(newRequest func(login int) request) {
	var group errgroup.Group
	for worker, share := range u.shares {
		group.Go(func() error {
			for logins := range slices.Chunk(share, pipelineLength) {
				if err := u.do(worker, newRequest, logins...); err != nil {
					return err
				}
			}
			return nil
		})
	}
	testutil.OK(u.t, group.Wait())
}

// logIn stores the given number of logins through the proxies' sockets.
func logIn(t *testing.T, sockets []string, logins int) *users {
	u := &users{t: t, versions: make([]int, logins)}
	for worker := range workers {
		u.conns[worker] = workload.NewConn(testutil.Dial(t, "unix", sockets[worker%len(sockets)]), testutil.Timeout)
	}
	for login := range logins {
		u.shares[login%workers] = append(u.shares[login%workers], login)
	}
	u.doForAll(u.write)
	return u
}

// checkLogins checks that every login has its latest value.
func (u *users) checkLogins() { u.doForAll(u.read) }

// browse makes random users load pages until stop is called, which may happen more than once.
func (u *users) browse() (stop func()) {
	ctx, cancel := context.WithCancel(u.t.Context())
	pace := rate.NewLimiter(writesPerSecond, writesPerSecond) // The users make up for a stall of up to a second.
	began := time.Now()
	var longest [workers]time.Duration
	var wg sync.WaitGroup
	for worker, share := range u.shares {
		wg.Go(func() {
			random := rand.New(rand.NewPCG(2, uint64(worker)))
			for pace.Wait(ctx) == nil {
				sent := time.Now()
				if err := u.loadPage(worker, share[random.IntN(len(share))]); err != nil {
					u.t.Errorf("at %s: %v", time.Now().Format(time.StampMilli), err)
					return
				}
				longest[worker] = max(longest[worker], time.Since(sent))
			}
		})
	}
	return sync.OnceFunc(func() {
		cancel()
		wg.Wait()
		took := time.Since(began)
		u.t.Logf("%.0f writes per second for %v; the longest page took %v", float64(u.writes.Load())/took.Seconds(),
			took.Round(time.Second), slices.Max(longest[:]).Round(time.Millisecond))
	})
}

// loadPage reads a login and then rewrites it, as a web framework does.
func (u *users) loadPage(worker, login int) error {
	if err := u.do(worker, u.read, login); err != nil {
		return err
	}
	u.versions[login]++
	if err := u.do(worker, u.write, login); err != nil {
		return err
	}
	u.writes.Add(1)
	return nil
}
