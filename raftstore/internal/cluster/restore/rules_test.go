package restore_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
)

func setPolicy(t *testing.T, n *testcluster.Node, to access.Policy) {
	t.Helper()
	_, err := n.AccessGuard().Change(t.Context(), func(p *access.Policy) error {
		*p = to
		return nil
	})
	testutil.OK(t, err)
}

func TestRestoreDoesNotOpenProtectedData(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.New(t)
		keyring := rafttest.NewKeyring(t, time.Hour)
		start := func(name string) *testcluster.Node {
			n := c.Add(name, keyring.Install)
			n.Start()
			testutil.Eventually(t, "the cluster has an ID", func() bool { return n.Status().ClusterID != "" })
			return n
		}
		restore := func(n *testcluster.Node, file []byte) error {
			_, err := n.Restore(t.Context(), bytes.NewReader(file), true)
			return err
		}
		blocks := access.Policy{Blocked: []string{"stolen"}}
		lost, emptied := start("lost"), start("emptied")
		_, err := lost.Put(t.Context(), []byte("login"), wire.Record{Value: []byte("x")}, wire.Condition{})
		testutil.OK(t, err)
		setPolicy(t, lost, blocks)
		withBlock := backupOf(t, lost)
		setPolicy(t, lost, access.Policy{DefaultNone: true})
		closed := backupOf(t, lost)

		setPolicy(t, emptied, blocks)
		err = restore(emptied, closed)
		if !errors.Is(err, raftstore.ErrRefused) || !strings.Contains(err.Error(), "access reset") {
			t.Fatalf("the restore after a block has returned %v", err)
		}
		if _, err := emptied.Load(t.Context(), []byte("login"), true); err != wire.NotOK {
			t.Fatalf("after the refused restore, reading the login returns %v", err)
		}
		testutil.OK(t, restore(emptied, withBlock))

		// Both remedies of the message work.
		setPolicy(t, emptied, access.Policy{DefaultNone: true, Blocked: blocks.Blocked})
		testutil.OK(t, restore(emptied, closed))
		_, err = emptied.AccessGuard().Reset(t.Context())
		testutil.OK(t, err)
		testutil.OK(t, restore(emptied, closed))
		if p, err := emptied.AccessGuard().Policy(t.Context()); err != nil || !p.DefaultNone {
			t.Errorf("got the rules %+v, %v, want the backup's", p, err)
		}

		// The operator has opened this cluster on purpose since its backup.
		setPolicy(t, lost, blocks)
		testutil.OK(t, restore(lost, closed))
	})
}

func TestRestoreCountsItemsThatAreAboutToExpire(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		n := testcluster.New(t).Add("n1", func(*raftstore.Config) {})
		n.Start()
		for _, ttl := range []time.Duration{2 * time.Second, 10 * time.Second, time.Hour} {
			key := []byte(ttl.String())
			testutil.OK(t, n.Add(t.Context(), key, []byte("x"), ttl))
			_, err := n.Put(t.Context(), key, wire.Record{Value: []byte("x"), Timeout: ttl}, wire.Condition{})
			testutil.OK(t, err)
		}
		file := backupOf(t, n)
		time.Sleep(5 * time.Second)
		done, err := n.Restore(t.Context(), bytes.NewReader(file), true)
		if err != nil || done.Read != 6 || done.Sessions != 4 || done.Records != 2 {
			t.Errorf("got %+v, %v, want 2 sessions and 2 records of 6 items", done, err)
		}
	})
}
