package raftstore_test

import (
	"fmt"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
)

// Members hear how busy a node is.
func TestRecentReachesTheMembers(t *testing.T) { testutil.Bubble(t, testRecentReachesTheMembers) }

func testRecentReachesTheMembers(t *testing.T) {
	c := testcluster.Start(t, 2)
	busy, other := c.Followers()[0], c.Leader()
	busy.SetRecent(&raftstore.Recent{LogSync: 0.04})
	testcluster.Eventually(t, func() error {
		members, err := other.Members(t.Context())
		for _, m := range members {
			switch {
			case m.Name == busy.Config.Name && (m.Recent == nil || m.Recent.LogSync != 0.04 || m.Term == 0):
				return fmt.Errorf("%s: %+v", m.Name, m)
			case m.Name == other.Config.Name && m.Recent != nil:
				return fmt.Errorf("%s, which was told nothing: %+v", m.Name, m.Recent)
			}
		}
		return err
	})
}

// A blocked writer takes nothing until it is told to.
type blockedWriter struct{ begun, goOn chan struct{} }

func (b blockedWriter) Write(p []byte) (int, error) {
	select {
	case b.begun <- struct{}{}:
	default:
	}
	<-b.goOn
	return len(p), nil
}

// A node says that it writes a backup for as long as it does.
func TestStatusReportsBackup(t *testing.T) { testutil.Bubble(t, testStatusReportsBackup) }

func testStatusReportsBackup(t *testing.T) {
	s, err := raftstore.Open(raftstore.Config{Dir: t.TempDir(), Name: "n1"})
	testutil.OK(t, err)
	defer s.Close()
	to := blockedWriter{make(chan struct{}, 1), make(chan struct{})}
	ended := make(chan error, 1)
	go func() { ended <- s.Backup(ctxFor(t, requestTimeout), to) }()
	<-to.begun
	if got := s.Status().Doing; got != "writing a backup" {
		t.Errorf("it is %q", got)
	}
	close(to.goOn)
	testutil.OK(t, <-ended)
	if got := s.Status().Doing; got != "" {
		t.Errorf("afterwards it is %q", got)
	}
}
