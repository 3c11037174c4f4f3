package raftstore

import (
	"context"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// TestKeptExpiryOutlastsTheWritesTTL checks an encrypted write that keeps a record's expiry (KeepExpiry), and whose own
// TTL is much shorter. The value must be encrypted with a key that is not erased before the record expires.
func TestKeptExpiryOutlastsTheWritesTTL(t *testing.T) {
	testutil.Bubble(t, testKeptExpiryOutlastsTheWritesTTL)
}

func testKeptExpiryOutlastsTheWritesTTL(t *testing.T) {
	var ahead atomic.Int64
	cfg := Config{Dir: t.TempDir(), Name: "n1", Seal: filepath.Join(t.TempDir(), "seal.key"),
		wallClock: func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }}
	_, err := seal.Create(cfg.Seal, seal.MinEpoch, time.Now())
	testutil.OK(t, err)
	s, err := Open(cfg)
	testutil.OK(t, err)
	defer s.Close()
	testutil.Until(t, s.Ready)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()

	next := wire.Record{Value: []byte("next"), Timeout: 30 * time.Second, KeepExpiry: true}
	ttls := map[string]time.Duration{"Put, an hour": time.Hour, "Put, no TTL": 0,
		"Commit, an hour": time.Hour, "Commit, no TTL": 0}
	parts := []wire.Part{{Do: wire.DoStore, Key: []byte("a new key"), Record: next}}
	for key, ttl := range ttls {
		_, err := s.Put(ctx, []byte(key), wire.Record{Value: []byte("first"), Timeout: ttl}, wire.Condition{})
		testutil.OK(t, err)
		if strings.HasPrefix(key, "Put") {
			_, err = s.Put(ctx, []byte(key), next, wire.Condition{})
			testutil.OK(t, err)
		} else {
			parts = append(parts, wire.Part{Do: wire.DoStore, Key: []byte(key), Record: next})
		}
	}
	_, err = s.Commit(ctx, parts)
	testutil.OK(t, err)

	keysUntil := func() time.Time {
		rings, err := seal.Show(cfg.Seal)
		testutil.OK(t, err)
		return rings[0].Until
	}
	before := keysUntil()
	ahead.Store(int64(4 * seal.MinEpoch))
	testutil.Eventually(t, "the keys of three epochs are erased", func() bool {
		return keysUntil().After(before.Add(3 * seal.MinEpoch))
	})
	for key, ttl := range ttls {
		got, err := s.Load(t.Context(), []byte(key), true)
		if err != nil || string(got.Value) != "next" || got.Timeout > ttl || got.Timeout < ttl/2 {
			t.Errorf("%s: %q has %v left, %v", key, got.Value, got.Timeout, err)
		}
	}
	if _, err := s.Load(t.Context(), parts[0].Key, true); err != wire.NotOK {
		t.Errorf("the new key has outlived the write's TTL: %v", err)
	}
}

// TestKeptExpiryOfADeletedRecord checks a write that should keep a key's current expiry (KeepExpiry), when the key is
// deleted concurrently and encryption is on. No expiry is left to keep, so the new value must get the TTL given in the
// write.
func TestKeptExpiryOfADeletedRecord(t *testing.T) {
	testutil.Bubble(t, testKeptExpiryOfADeletedRecord)
}

func testKeptExpiryOfADeletedRecord(t *testing.T) {
	cfg := Config{Dir: t.TempDir(), Name: "n1", Seal: filepath.Join(t.TempDir(), "seal.key")}
	_, err := seal.Create(cfg.Seal, time.Hour, time.Now())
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
