package raftstore_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// slots is how many sessions a writer has at a time.
const slots = 8

// A fact is what was acknowledged last of a session, while no write of it is under way.
type ackedState struct {
	session int
	there   bool
}

// A writer adds and removes sessions through one node, its own sessions only.
type writer struct {
	facts  [slots]atomic.Pointer[ackedState] // nil: a write is under way, or its fate is unknown
	newest atomic.Int64
	acked  atomic.Int64
}

// A history has writers and readers at work on nodes, and holds what the readers see against what was acknowledged
// before they asked.
type readChecker struct {
	t       testing.TB
	stop    chan struct{}
	wg      sync.WaitGroup
	session atomic.Int64
	wrong   atomic.Int64

	mu      sync.Mutex
	writers []*writer
	nodes   map[*testcluster.Node]*checkedReads
}

// observed counts the answers of a node that could be checked.
type checkedReads struct{ there, gone atomic.Int64 }

func newReadChecker(t testing.TB) *readChecker {
	h := &readChecker{t: t, stop: make(chan struct{}), nodes: map[*testcluster.Node]*checkedReads{}}
	t.Cleanup(func() {
		close(h.stop)
		h.wg.Wait()
	})
	return h
}

// begin puts a writer and readers to work on a node, until it ends.
func (h *readChecker) startClients(n *testcluster.Node) {
	w, o := &writer{}, &checkedReads{}
	h.mu.Lock()
	h.writers = append(h.writers, w)
	h.nodes[n] = o
	h.mu.Unlock()
	s := n.Store // which the test may close
	h.wg.Go(func() { h.until(s, func(i int) { h.write(s, w, i%slots) }) })
	for range 2 {
		h.wg.Go(func() { h.until(s, func(int) { h.read(s, o) }) })
	}
}

// fail says what is wrong, unless it has said so often enough.
func (h *readChecker) fail(format string, args ...any) {
	if h.wrong.Add(1) <= 5 {
		h.t.Errorf(format, args...)
	}
}

func (h *readChecker) until(s *raftstore.Store, f func(i int)) {
	for i := 0; ; i++ {
		select {
		case <-h.stop:
			return
		case <-s.Done():
			return
		case <-time.After(pace / 2):
			f(i)
		}
	}
}

// write removes the session in a slot, or adds a new one there. A write whose fate is unknown may be carried out much
// later: nothing more is said of its session.
func (h *readChecker) write(s *raftstore.Store, w *writer, slot int) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	next := &ackedState{}
	var err error
	if f := w.facts[slot].Swap(nil); f != nil && f.there {
		next.session = f.session
		err = s.Remove(ctx, id(next.session))
	} else {
		next.session, next.there = int(h.session.Add(1)), true
		err = s.Add(ctx, id(next.session), data(next.session), time.Hour)
	}
	if err != nil {
		if err != wire.Disconnected {
			h.fail("a write through %s, of a session that nobody else writes: %v", s.Status().Node, err)
		}
		return
	}
	w.facts[slot].Store(next)
	w.newest.Store(int64(slot))
	w.acked.Add(1)
}

// read asks a node for a session that was written a moment ago, most likely, by any of the writers.
func (h *readChecker) read(s *raftstore.Store, o *checkedReads) {
	h.mu.Lock()
	w := h.writers[rand.IntN(len(h.writers))]
	h.mu.Unlock()
	slot := w.newest.Load()
	if rand.IntN(4) == 0 {
		slot = rand.Int64N(slots)
	}
	f := w.facts[slot].Load()
	if f == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	there, err := readSession(ctx, s, f.session)
	if err != nil {
		if err != wire.Disconnected {
			h.fail("a read on %s: %v", s.Status().Node, err)
		}
		return
	}
	if w.facts[slot].Load() != f {
		return // a write has begun meanwhile
	}
	if there != f.there {
		h.fail("a read on %s: session %d is there: %v; it was acknowledged before that this is %v", s.Status().Node,
			f.session, there, f.there)
	}
	if there {
		o.there.Add(1)
	} else {
		o.gone.Add(1)
	}
}

func readSession(ctx context.Context, s *raftstore.Store, session int) (there bool, err error) {
	if rand.IntN(2) == 0 {
		err = s.Have(ctx, id(session))
	} else {
		var got []byte
		got, err = s.Get(ctx, id(session))
		if err == nil && !bytes.Equal(got, data(session)) {
			return true, fmt.Errorf("the data of session %d are wrong", session)
		}
	}
	if err == wire.NotOK {
		return false, nil
	}
	return err == nil, err
}

// goOn waits until writes have been acknowledged, and answers of each of these nodes checked.
func (h *readChecker) waitForProgress(nodes ...*testcluster.Node) {
	h.t.Helper()
	const enough = 25
	var before [][2]int64
	for _, n := range nodes {
		before = append(before, [2]int64{h.nodes[n].there.Load(), h.nodes[n].gone.Load()})
	}
	acked := h.acked()
	testcluster.Eventually(h.t, func() error {
		if now := h.acked(); now < acked+enough {
			return fmt.Errorf("%d writes acknowledged", now-acked)
		}
		for i, n := range nodes {
			o := h.nodes[n]
			if there, gone := o.there.Load()-before[i][0], o.gone.Load()-before[i][1]; there < enough || gone < enough {
				return fmt.Errorf("%s gave %d sessions and missed %d", n.Config.Name, there, gone)
			}
		}
		return nil
	})
}

func (h *readChecker) acked() (sum int64) {
	for _, w := range h.writers {
		sum += w.acked.Load()
	}
	return sum
}

// A read sees every write that was acknowledged before it began, on whichever node, while a cluster grows from one node
// and shrinks to one again, and while others come to lead and those that led don't know.
func TestReadsAreLinearizable(t *testing.T) { testutil.Bubble(t, testReadsAreLinearizable) }

func testReadsAreLinearizable(t *testing.T) {
	c, l, h := testcluster.New(t), newLinks(), newReadChecker(t)
	first := startNode(t, c, "n1", l.install)
	h.startClients(first)
	h.waitForProgress(first)
	wantSoleVoter(t, first, true)
	for _, name := range []string{"n2", "n3"} {
		n := startNode(t, c, name, l.install, func(cfg *raftstore.Config) { cfg.Join = []string{first.Config.Peer} })
		h.startClients(n)
	}
	first.Voters("n1", "n2", "n3")
	all := c.Running()
	h.waitForProgress(all...)
	wantSoleVoter(t, first, false)

	for i, old := range all[:2] {
		rest := []*testcluster.Node{all[1-i], all[2]}
		// With a follower's word the leader has a majority: that is how most of the reads are answered.
		for _, n := range rest {
			testcluster.Eventually(t, func() error {
				makeLeader(t, old)
				if !old.ProvenIndex(n.Store) {
					return fmt.Errorf("%s does not take the word of %s", old.Config.Name, n.Config.Name)
				}
				return nil
			})
		}
		makeLeader(t, old)
		l.depose(old.Config.Name)
		testcluster.Eventually(t, func() error { return checkAnyLeads(rest...) })
		h.waitForProgress(rest...)
		l.sever(uncut)
		h.waitForProgress(all...)
	}

	cut := c.Followers()[0]
	cut.Isolate()
	h.waitForProgress(c.Leader())
	cut.Heal()
	h.waitForProgress(all...)
	makeLeader(t, first)
	h.waitForProgress(all...)

	for i, n := range all[:2] {
		mustLeave(t, n)
		n.Stop()
		h.waitForProgress(all[i+1:]...)
	}
	last := all[2]
	wantSoleVoter(t, last, true)
	last.Restart()
	wantSoleVoter(t, last, true)
}

func wantSoleVoter(t testing.TB, n *testcluster.Node, want bool) {
	t.Helper()
	if got := n.SoleVoter(); got != want {
		t.Errorf("%s takes itself for the only voter: %v", n.Config.Name, got)
	}
}

// lead has a node become the leader, unless it is.
func makeLeader(t testing.TB, n *testcluster.Node) {
	t.Helper()
	testcluster.Eventually(t, func() error {
		if checkAnyLeads(n) == nil {
			return nil
		}
		if err := n.Transfer(ctxFor(t, requestTimeout), n.Config.Name); err != nil {
			return err
		}
		return checkAnyLeads(n)
	})
}

// leave has a node leave its cluster, which refuses that while it takes another voter, that is slow to answer, for
// dead.
func mustLeave(t testing.TB, n *testcluster.Node) {
	t.Helper()
	testcluster.Eventually(t, func() error { return n.Leave(ctxFor(t, requestTimeout), nil) })
}

// leads returns nil when one of these nodes leads.
func checkAnyLeads(nodes ...*testcluster.Node) error {
	for _, n := range nodes {
		if n.Status().Role == raftstore.RoleLeader {
			return nil
		}
	}
	return errors.New("no leader")
}
