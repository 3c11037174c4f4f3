package interop

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// maxWait returns the longest time that a user may have to wait for a program whose store does not respond.
func maxWait(t *testing.T) time.Duration {
	t.Helper()
	s := os.Getenv("DISTCACHE_INTEROP_WAIT")
	if s == "" {
		return 12 * time.Second
	}
	d, err := time.ParseDuration(s)
	testutil.OK(t, err)
	return d
}

// measureFrozenWaits logs how long users wait while all distcache nodes are suspended, and for comparison while real
// memcached and Redis are suspended. It asserts only that the waits with distcache are shorter than maxWait.
func measureFrozenWaits(t *testing.T, our *testCluster, ours []*visit, their stores, theirs []*visit) {
	forEachVisit(t, "instances share state again", ours, (*visit).writeAndFind)
	forEachVisit(t, "with real memcached and Redis", theirs, (*visit).writeAndFind)
	// Create new user sessions. A program may hold the earlier ones in a local cache, and would then not contact the
	// suspended store.
	forEachVisit(t, "leave", append(ours[:len(ours):len(ours)], theirs...), (*visit).writeWithRetry)
	limit := maxWait(t)
	var nodes, originals []*procs.Process
	for _, n := range our.nodes {
		nodes = append(nodes, &n.Process)
	}
	for _, p := range their {
		originals = append(originals, p)
	}
	with := make(map[string]wait)
	t.Run("with all nodes frozen", func(t *testing.T) {
		// Measure programs that are slow to start in a separate pass, so that they do not delay the others.
		for _, heavy := range []bool{false, true} {
			some := slices.DeleteFunc(slices.Clone(ours), func(v *visit) bool { return v.heavy != heavy })
			for name, w := range measure(t, some, limit, nodes) {
				with[name] = w
				if w.took >= limit {
					t.Errorf("%s: the request is still blocked after %v", name, limit)
				}
			}
			our.ensureRunning(t)
		}
	})
	without := measure(t, theirs, limit, originals)
	var table strings.Builder
	for _, v := range ours {
		for _, what := range []string{"", ", new"} {
			if w, ok := with[v.name+what]; ok {
				fmt.Fprintf(&table, "\n%-40s %-8v %-8v %s", v.name+what, w, without[v.name+what], w.said)
			}
		}
	}
	t.Logf("wait times with distcache frozen, and with the real server frozen:%s", table.String())
}

// A wait records how long a user waited, the time limit, and the outcome.
type wait struct {
	took  time.Duration
	limit time.Duration
	said  string
}

func (w wait) String() string {
	switch {
	case w.limit == 0:
		return "-"
	case w.took >= w.limit:
		return fmt.Sprintf("over %.0f s", w.limit.Seconds())
	}
	return fmt.Sprintf("%.1f s", w.took.Seconds())
}

// measure finds out how long users wait while the cache does not respond. It suspends the given server processes, runs
// all test scenarios concurrently, and returns the waiting times by name.
func measure(t *testing.T, visits []*visit, limit time.Duration, frozen []*procs.Process) map[string]wait {
	defer freeze(t, frozen...)()
	found := make(map[string]wait)
	var mu sync.Mutex
	var all sync.WaitGroup
	come := func(name string, do func(context.Context) error) {
		all.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			began := time.Now()
			w := wait{limit: limit, said: "found"}
			if err := do(ctx); err != nil {
				w.said = strings.ReplaceAll(err.Error(), "\n", " ")
				w.said = w.said[:min(len(w.said), 100)]
			}
			w.took = time.Since(began)
			mu.Lock()
			defer mu.Unlock()
			found[name] = w
		})
	}
	for _, v := range visits {
		if v.keysOnly {
			continue
		}
		come(v.name, v.expectFound)
		if !v.heavy {
			come(v.name+", new", v.write)
		}
	}
	all.Wait()
	return found
}
