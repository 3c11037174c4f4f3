package sealer

import (
	"errors"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// TestMemberWithoutKeyMissesProbe checks that a member without a key still counts as such after it misses a probe.
// Otherwise the other members would enable encryption, which is irreversible.
func TestMemberWithoutKeyMissesProbe(t *testing.T) {
	answers := func(rings string, err error) probe.Results {
		n2 := probe.Result{Member: raftnode.Member{ID: "n2/00000001", Voter: true}, Err: err}
		if err == nil {
			n2.Hello = &probe.Hello{Facts: probe.Facts{Self: "n2", SealedBy: rings}}
		}
		return probe.Results{{Member: raftnode.Member{ID: "n1/00000001", Voter: true}}, n2}
	}
	var w watcher
	now := time.Now()
	for _, look := range []struct {
		all   probe.Results
		after time.Duration
		want  bool
	}{
		{answers("", errors.New("lost")), 0, false},
		{answers("", nil), time.Second, true},
		{answers("", errors.New("lost")), time.Second, true},
		{answers("", errors.New("lost")), noKeyTimeout, false},
		{answers("", nil), time.Second, true},
		{answers("a:1", nil), time.Second, false},
		{answers("", errors.New("lost")), time.Second, false},
	} {
		now = now.Add(look.after)
		if v := w.collectKeys("n1/00000001", look.all, now); v.oneLacksKey != look.want {
			t.Errorf("at %v: a member without a key: %v, want %v", now, v.oneLacksKey, look.want)
		}
	}
}

func TestReplacedFileIsReportedForTenMinutes(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		for age, want := range map[time.Duration]bool{
			0: true, 10 * time.Minute: true, 11 * time.Minute: false, -time.Hour: false,
		} {
			var s Sealer
			s.replacedAt.Store(new(time.Now().Add(-age)))
			if got := s.describeReplacedFile(); (got != "") != want {
				t.Errorf("after %v: got %q", age, got)
			}
		}
	})
}

// TestOldKeyFileWorksBeforeTheFirstPoll checks a node that serves while a hung member delays its first poll.
func TestOldKeyFileWorksBeforeTheFirstPoll(t *testing.T) {
	path := filepath.Join(t.TempDir(), "seal.key")
	_, err := seal.Create(path, time.Hour, time.Now().AddDate(0, -1, 0))
	testutil.OK(t, err)
	s, err := New(Options{KeyFile: path, Dir: new(datadir.Dir), Logger: slog.New(slog.DiscardHandler),
		WallClock: time.Now})
	testutil.OK(t, err)
	defer s.Close()
	_, err = s.keys.Seal(nil, 0, []byte("login"), []byte("data"), uint64(time.Now().UnixMilli()))
	testutil.OK(t, err)
}
