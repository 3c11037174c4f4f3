package compat

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
	"github.com/distcache/distcache/wire"
)

// doOnce sends one Redis command on a connection of its own.
func doOnce(address string, command ...string) (string, error) {
	conn, err := workload.Dial(address, testutil.Timeout)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return conn.Do(command...)
}

// checkLevel checks that s is at the given cluster level.
func (f *upgradeCluster) checkLevel(s *daemons.Server, want int) {
	f.t.Helper()
	testutil.Until(f.t, func() error {
		st, err := s.Status(f.ctx)
		if err == nil && st.Level != want {
			err = fmt.Errorf("%s is at level %d, want %d", s.Name, st.Level, want)
		}
		return err
	})
}

// bootstrapMixed starts new clusters from one -cluster list, with nodes of the last release and of this source. The
// last release begins a cluster at firstLevel, and raises the level only once all members run.
func bootstrapMixed(t *testing.T, before, after string) {
	for name, c := range map[string]struct {
		bins   [3]string
		isLate bool // whether the third node starts only when the others serve
	}{
		"old, old, new":      {bins: [3]string{before, before, after}},
		"new, old, old":      {bins: [3]string{after, before, before}},
		"old, new, new":      {bins: [3]string{before, after, after}},
		"new, new, old":      {bins: [3]string{after, after, before}},
		"old, old, late new": {bins: [3]string{before, before, after}, isLate: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := &upgradeCluster{recorder: recorder{t: t, bin: before}, ctx: t.Context()}
			var err error
			f.servers, err = daemons.NewCluster(f.config(t.TempDir()), 3)
			testutil.OK(t, err)
			f.servers.KillOnCleanup(t)
			var redis []string
			for i, s := range f.servers {
				flags, address := f.redisFlags()
				redis = append(redis, address)
				s.Flags(append(flags, "-disk-reserve", "0", "-cluster", f.servers.Members())...)
				s.Command[0] = filepath.Join(c.bins[i], "dc_server")
				if c.isLate && i == 2 {
					f.awaitReady(f.servers[0])
				}
				testutil.OK(t, s.Start())
			}
			for i, s := range f.servers {
				f.awaitReady(s)
				f.checkLevel(s, oldestLevel)
				if got, err := doOnce(redis[i], "HINCRBY", "hash", "n", "1"); got != fmt.Sprint(i+1) {
					t.Errorf("HINCRBY at %s: got %v, %v, want %d", s.Name, got, err, i+1)
				}
			}
		})
	}
}

// awaitMissingMember upgrades a follower of a cluster of the last release that is still at firstLevel, because one of
// its members is down. The follower must serve nothing, not even local reads, until that member runs.
func awaitMissingMember(t *testing.T, before, after string) {
	c := &oldCluster{upgradeCluster: &upgradeCluster{recorder: recorder{t: t, bin: before}, ctx: t.Context()}}
	var err error
	// With five nodes, the older leader keeps its quorum while the follower restarts.
	c.servers, err = daemons.NewCluster(c.config(t.TempDir()), 5)
	testutil.OK(t, err)
	missing := c.servers[4]
	flags := []string{"-disk-reserve", "0", "-reads", "local", "-timeout", "1s", "-cluster", c.servers.Members()}
	for _, s := range c.servers {
		s.Flags(append(flags, "-hold-level")...)
	}
	c.start(c.servers...)
	for _, s := range c.servers {
		c.awaitReady(s)
	}
	c.servers.Kill()
	c.removeHoldLevel()
	c.start(c.servers.Without(missing)...)

	follower := c.servers.Without(c.leader())[0]
	testutil.OK(t, follower.Stop())
	c.launch(after, follower)
	c.awaitReason(follower, missing.Name+" is unreachable")
	if err := c.connect(follower).Have(c.ctx, []byte("id")); !errors.Is(err, wire.Disconnected) {
		t.Errorf("a local read: got %v, want Disconnected", err)
	}
	c.launch(before, missing)
	c.awaitReady(follower)
	c.checkLevel(follower, oldestLevel)
}

// rollBackHeld creates a cluster with the newer programs and -hold-level, and then rolls it back and forward node by
// node. Finally it removes the flag.
func rollBackHeld(t *testing.T, before, after string) {
	c := oldSetup{before: after, after: after, isHeld: true}.start(t)
	conn := dialRedis(t, c.redis["n2"])
	var err error
	c.admin(c.servers[1].Dir, "-connect", "UNIX:admin.sock", "tickets", "create", ticketSet)
	c.held.Keyspace, err = fillKeyspace(c.ctx, conn, c.connect(c.servers[1]))
	testutil.OK(t, err)
	for _, bin := range []string{before, after} {
		for _, s := range c.servers {
			s.Kill()
			c.startWith(bin, s)
			c.checkLevel(s, oldestLevel)
		}
		c.checkContents(c.servers...)
	}
	c.removeHoldLevel()
	c.restartWith(after, c.servers[0])
	c.checkUpgraded()
}
