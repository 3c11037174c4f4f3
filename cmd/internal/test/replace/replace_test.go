package replace

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
)

const (
	// minLogins makes the nodes trim their Raft logs, so that a new node needs a snapshot.
	minLogins = 200_000
	// loginsPerSlowWrite determines how many writes the slow join outlasts.
	loginsPerSlowWrite = 5
	// maxWritesPerEntry makes the slow join outlast many log entries too, however many writes group commit combines.
	maxWritesPerEntry = 2
	// joinTimeout ends a test in which a join is stuck.
	joinTimeout = time.Hour
)

// TestReplaceAllMachines stores the number of logins in DISTCACHE_REPLACE, and then replaces every node.
func TestReplaceAllMachines(t *testing.T) {
	setting := os.Getenv("DISTCACHE_REPLACE")
	if setting == "" {
		t.Skip(`"make replace" runs this test`)
	}
	logins, err := strconv.Atoi(setting)
	if err != nil || logins < minLogins {
		t.Fatalf("the number of logins must be at least %d, but is %q", minLogins, setting)
	}
	s := startSite(t, logins)
	u := logIn(t, s.sockets, logins)
	stop := u.browse()
	defer stop()
	s.replaceOldest("n4", u, int64(logins/loginsPerSlowWrite))
	s.replaceOldest("n5", u, 0)
	s.replaceOldest("n6", u, 0)
	stop()
	u.checkLogins()
	s.mustAdmin(s.nodes[0], "verify")
}

// replaceOldest follows the guide to replace the oldest node by a new node. The transfer of the state file outlasts the
// given number of writes.
func (s *site) replaceOldest(name string, u *users, slowWrites int64) {
	t, old := s.t, s.nodes[0]
	leader, err := daemons.Leader(t.Context(), s.nodes)
	testutil.OK(t, err)
	before, err := leader.Status(t.Context())
	testutil.OK(t, err)
	began, writesBefore := time.Now(), u.writes.Load()
	writes := func() int64 { return u.writes.Load() - writesBefore }

	n, err := daemons.NewServer(s.config, name)
	testutil.OK(t, err)
	address := n.Peer
	if slowWrites > 0 {
		// The state file is larger than the data, so its end cannot pass before the last of the writes.
		bytesPerWrite := int64(before.Bytes) / slowWrites
		address = startRelay(t, n.Peer, func(bytes int64) bool {
			entries := int64(max(s.lastIndex.Load(), before.LastIndex) - before.LastIndex)
			counted := min(writes(), maxWritesPerEntry*entries)
			return counted >= slowWrites || bytes <= counted*bytesPerWrite
		})
	}
	s.configure(n, "-peer", n.Peer, "-advertise", address, "-join", old.Peer)
	s.mustAdmin(old, "grant", name)
	testutil.OK(t, n.Start())
	s.awaitOneCopy(n, leader)
	if writes() < slowWrites {
		t.Errorf("the join outlasted only %d writes, want %d", writes(), slowWrites)
	}
	after, err := leader.Status(t.Context())
	testutil.OK(t, err)
	t.Logf("%s joined in %v, during %d writes in %d log entries", name, time.Since(began).Round(time.Second), writes(),
		after.LastIndex-before.LastIndex)
	t.Logf("the state file of %s grew from %d to %d MiB, and its Raft log from %d to %d MiB", leader.Name,
		before.StateSize>>20, after.StateSize>>20, before.LogSize>>20, after.LogSize>>20)

	s.nodes = append(s.nodes.Without(old), n)
	s.updateProxies()
	s.mustAdmin(old, "leave", "-yes")
	_, err = old.Wait(t.Context())
	testutil.OK(t, err)
	testutil.OK(t, os.RemoveAll(old.Dir))
	testutil.Until(t, func() error { return s.admin(n, "check") })
}

// awaitOneCopy waits until the new node n is ready, and checks that it is sent exactly one copy of the state file.
func (s *site) awaitOneCopy(n, leader *daemons.Server) {
	t := s.t
	copies, received := 0, int64(0)
	looks, checks, timeout := time.Tick(10*time.Millisecond), time.Tick(time.Second), time.After(joinTimeout)
	for ready := false; !ready && copies <= 1; {
		select {
		case <-looks:
			size := int64(0)
			if info, err := os.Stat(filepath.Join(n.Dir, "snapshots", "incoming.db")); err == nil {
				size = info.Size()
			}
			if size > 0 && (received == 0 || size < received) {
				copies++
			}
			received = size
		case <-checks:
			testutil.OK(t, n.Died())
			if t.Failed() {
				t.FailNow()
			}
			if err := s.admin(leader, "check"); err != nil && strings.Contains(err.Error(), "can catch up") {
				t.Fatal(err)
			}
			leaderStatus, err := leader.Status(t.Context())
			testutil.OK(t, err)
			s.lastIndex.Store(leaderStatus.LastIndex)
			// Ask for the status first, because the readiness check of a joining node takes seconds.
			status, err := n.Status(t.Context())
			ready = err == nil && status.Voter && s.admin(n, "check", "-ready") == nil
		case <-timeout:
			t.Fatalf("%s has not joined", n.Name)
		}
	}
	if copies != 1 {
		t.Fatalf("%s was sent %d copies of the state file, want 1", n.Name, copies)
	}
}
