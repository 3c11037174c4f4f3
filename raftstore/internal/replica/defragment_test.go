package replica

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/raftstore/internal/storage/snapstore"
)

func TestDefragmentingIsTheLastResort(t *testing.T) {
	const used, leader = 1000, 2.0 / 3
	for name, c := range map[string]struct {
		free, grown, headroom int64 // These sizes are in MiB.
		idle                  time.Duration
		rank                  float64
		want                  bool
	}{
		"running out":             {free: 3000, grown: 100, headroom: 1400, want: true},
		"ample disk":              {free: 3000, grown: 100, headroom: 1600},
		"hardly grown":            {free: 3000, grown: 8, headroom: 1400},
		"no longer growing":       {free: 3000, grown: 100, headroom: 1400, idle: 2 * growthTimeout},
		"little to gain":          {free: 400, grown: 100, headroom: 1400},
		"leader with more room":   {free: 3000, grown: 100, headroom: 1400, rank: leader},
		"leader with less waste":  {free: 600, grown: 100, headroom: 1100, rank: leader},
		"leader that has no time": {free: 3000, grown: 100, headroom: 1300, rank: leader, want: true},
	} {
		f := state.Fragmentation{Usage: boltfile.Usage{Used: used << 20, Free: c.free << 20},
			Growth: state.Growth{Bytes: c.grown << 20, Last: time.Now().Add(-c.idle)}}
		disk := diskRoom{reserve: defaultReserve, headroom: c.headroom << 20}
		if got := needsDefragmenting(f, f.Used, disk, c.rank); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestLeaderDefragmentsLast(t *testing.T) {
	members := make([]raftnode.Member, 4)
	for i, id := range []serverid.ID{"d", "a", "b", "c"} {
		members[i].ID = id
	}
	var got []float64
	for _, m := range members {
		got = append(got, rankOf(m.ID, "b", members))
	}
	if want := []float64{0.5, 0, 0.75, 0.25}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := rankOf("a", "a", members[1:2]); got != 0 {
		t.Errorf("a standalone node has the rank %v", got)
	}
}

func TestPermitToDefragment(t *testing.T) {
	snapshots, err := snapstore.Open(t.TempDir(), nil)
	testutil.OK(t, err)
	var copied int64
	w := diskWatch{&Replica{snapshots: snapshots}}
	w.settings.Hooks.Space = func() (free, size int64) { return 1<<30 - copied, 1 << 40 }
	w.defragmenter.room.Store(&diskRoom{free: 1 << 30, reserve: defaultReserve, headroom: 500 << 20})
	expect := func(when string, wantHurry bool, want error) {
		t.Helper()
		if hurry, err := w.permitDefragmenting(); hurry != wantHurry || err != want {
			t.Errorf("%s: got %t, %v", when, hurry, err)
		}
	}
	expect("with room", false, nil)
	copied = 300 << 20
	expect("with little room", true, nil)
	copied = 450 << 20
	expect("just before writes are refused", false, errNoRoomToCompact)
	copied = 0

	sink, err := snapshots.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{}, 1, nil)
	testutil.OK(t, err)
	_, err = sink.Write([]byte("first bytes"))
	testutil.OK(t, err)
	expect("while a snapshot arrives", false, state.ErrGaveWay)
	testutil.OK(t, sink.Cancel())
	expect("after the snapshot", false, nil)

	lost := errors.New("the files are lost")
	w.watched.lost.Store(&lost)
	expect("on another disk", false, lost)
}

func TestFragmentationAdvice(t *testing.T) {
	for cause, want := range map[error]string{
		errNoRoomToCompact: "enlarge that disk",
		state.ErrGaveWay:   "pause that work",
		state.ErrBehind:    "run dc_admin compact, which slows writes down",
	} {
		var r Replica
		r.defragmenter.trouble.Store(new(fmt.Errorf("cannot compact: %w", cause)))
		if got := r.fragmentationWarning(); !strings.Contains(got, cause.Error()) || !strings.Contains(got, want) {
			t.Errorf("the warning %q lacks its cause, or the advice %q", got, want)
		}
	}
}
