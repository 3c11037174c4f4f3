package raftstore

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// TestKeptExpiryOfADeletedRecord checks a write that should keep a key's current expiry (KeepExpiry), when the key is
// deleted concurrently and encryption is on. No expiry is left to keep, so the new value must get the TTL given in the
// write.
func TestKeptExpiryOfADeletedRecord(t *testing.T) {
	testutil.Bubble(t, testKeptExpiryOfADeletedRecord)
}

func testKeptExpiryOfADeletedRecord(t *testing.T) {
	cfg := Config{Dir: t.TempDir(), Name: "n1", Seal: filepath.Join(t.TempDir(), "seal.key")}
	_, err := CreateSealKey(cfg.Seal, time.Hour)
	testutil.OK(t, err)
	s, err := Open(cfg)
	testutil.OK(t, err)
	defer s.Close()
	testutil.Until(t, s.Ready)
	ctx, key := t.Context(), []byte("key")
	next := wire.Record{Value: []byte("next"), Timeout: time.Minute, KeepExpiry: true}
	put, err := operation(store.PutRequest(key, &next, wire.Condition{}))
	testutil.OK(t, err)
	part := entry.Part{Part: wire.Part{Do: wire.DoStore, Key: key, Record: next}}
	for what, op := range map[string]entry.Op{
		"Put":    put,
		"Commit": {Kind: entry.Change, Data: entry.AppendPart(nil, &part)},
	} {
		_, err := s.Put(ctx, key, wire.Record{Value: []byte("for ever")}, wire.Condition{})
		testutil.OK(t, err)
		r := writeRequest{Store: s, plain: []entry.Op{op}, resealing: true}
		r.ops, err = r.sealedOps(ctx)
		testutil.OK(t, err)
		testutil.OK(t, s.Erase(ctx, key, wire.Condition{}))
		testutil.OK(t, s.retry(ctx, func(n *node) error { return r.try(ctx, n) }))
		if got, err := s.Load(ctx, key, true); err != nil || got.Timeout == 0 || got.Timeout > next.Timeout {
			t.Errorf("%s: %q has %v left, %v", what, got.Value, got.Timeout, err)
		}
	}
}
