package replica_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
)

// zeroPageWith overwrites the page of n's state file that contains value.
func zeroPageWith(t *testing.T, n *testcluster.Node, value []byte) {
	path := filepath.Join(n.Config.Dir, "state.db")
	contents, err := os.ReadFile(path)
	testutil.OK(t, err)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	testutil.OK(t, err)
	defer f.Close()
	at, size := bytes.Index(contents, value), os.Getpagesize()
	if at < 0 {
		t.Fatal("the value is not in the file")
	}
	_, err = f.WriteAt(make([]byte, size), int64(at/size*size))
	testutil.OK(t, err)
}

// TestDamagedLoginExpires damages one login on the leader and on a follower, so the cluster would stop with them.
func TestDamagedLoginExpires(t *testing.T) {
	testutil.Large(t)
	for name, isFull := range map[string]bool{"with free space": false, "on full disks": true} {
		t.Run(name, func(t *testing.T) {
			testutil.Bubble(t, func(t *testing.T) {
				c := testcluster.Start(t, 3, onSmallDisk(t))
				defer c.Stop()
				c.Newest()
				leader := c.Leader()
				victim := bytes.Repeat([]byte("v"), loginBytes)
				testutil.OK(t, leader.Add(t.Context(), []byte("victim"), victim, time.Minute))
				const others = 100
				for i := range others {
					testutil.OK(t, put(t, leader, "login", i, loginBytes))
				}
				synctest.Sleep(5 * time.Second) // The nodes flush.
				zeroPageWith(t, leader, victim)
				zeroPageWith(t, c.Followers()[0], victim)
				for _, n := range c.Running() {
					if isFull {
						testutil.FillDisk(t, filepath.Dir(n.Config.Dir), 0)
					}
				}
				testutil.Eventually(t, "the damage is reported", func() bool {
					synctest.Sleep(time.Second)
					return leader.Status().Damage != ""
				})
				testutil.OK(t, c.Leader().Erase(t.Context(), []byte("login0"), wire.Condition{}))
				rafttest.WantVerdicts(t, c.Leader(), "ok ok ok")
				c.Stop()
				c.Start()
				c.Agree()
				for _, n := range c.Running() {
					if st := n.Status(); st.Sessions != others-1 || st.Damage != "" {
						t.Errorf("%s has %d items, and the damage %q", st.Node, st.Sessions, st.Damage)
					}
				}
			})
		})
	}
}
