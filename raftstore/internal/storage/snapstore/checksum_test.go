package snapstore

import (
	"os"
	"reflect"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/level"
)

// TestChecksum checks that an old meta.json gains a checksum, after which no flipped bit changes its meaning.
func TestChecksum(t *testing.T) {
	s, err := Open(t.TempDir(), nil)
	testutil.OK(t, err)
	testutil.OK(t, s.Advance(7, 2, []raft.Server{{ID: "n1/00000001", Address: "host:1"}}))
	s.SetLevel(func() int { return level.FileSums })
	testutil.OK(t, s.AddChecksum())
	testutil.OK(t, s.load())
	want := s.newest
	b, err := os.ReadFile(s.path(MetaFile))
	testutil.OK(t, err)
	for i := range b {
		b[i] ^= 1
		testutil.OK(t, os.WriteFile(s.path(MetaFile), b, 0o600))
		if s.load() == nil && !reflect.DeepEqual(s.newest, want) {
			t.Errorf("accepted %s", b)
		}
		b[i] ^= 1
	}
}
