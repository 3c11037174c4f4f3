package state

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/wire"
)

// TestOnlySealedMessagesNeedAKeyRing checks that a client cannot make the machine depend on a key ring, by publishing
// a message that looks encrypted.
func TestOnlySealedMessagesNeedAKeyRing(t *testing.T) {
	path, now := filepath.Join(t.TempDir(), "key"), time.Now()
	_, err := seal.Create(path, time.Hour, now)
	testutil.OK(t, err)
	keys, err := seal.Open(path)
	testutil.OK(t, err)
	defer keys.Close()
	h := entry.Header{Stamp: uint64(now.UnixMilli()), Version: level.Feed}
	message, err := keys.Seal(nil, 0, []byte("channel"), []byte("message"), h.Stamp+60_000)
	testutil.OK(t, err)

	for sealed, want := range map[bool]int{false: 0, true: 1} {
		m := newMachine(t, manualFlush)
		data := entry.AppendPart(nil, &entry.Part{Sealed: sealed,
			Part: wire.Part{Do: wire.DoPublish, Key: []byte("channel"), Record: wire.Record{Value: message}}})
		status := applyNext(t, m, h, entry.Op{Kind: entry.Change, Identity: identity(), Data: data})[0]
		if rings, _ := m.OtherRings(seal.RingID{}); status != wire.OK || rings != want {
			t.Errorf("sealed %v: got %v and %d key rings, want %d", sealed, status, rings, want)
		}
	}
}
