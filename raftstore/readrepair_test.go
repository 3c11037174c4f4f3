package raftstore

import (
	"bytes"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/engine/optional"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// openWithLogin opens a store with encryption and the record "login". The record lives for a day, but its encryption
// key only for an hour or two, as after a restore by version 0.9.0. The store's clock is ahead by the given offset.
func openWithLogin(t *testing.T, ahead *atomic.Int64) *Store {
	cfg := Config{Dir: t.TempDir(), Name: "n1", Seal: filepath.Join(t.TempDir(), "seal.key")}
	_, err := seal.Create(cfg.Seal, time.Hour, time.Now())
	testutil.OK(t, err)
	cfg.wallClock = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	s, err := Open(cfg)
	testutil.OK(t, err)
	t.Cleanup(func() { s.Close() })
	testutil.OK(t, s.CheckWide(t.Context()))

	r := backup.Record{State: true, Sealed: true, ID: []byte("login"), Expiry: s.sealing.Expiry(24 * time.Hour)}
	r.Data, err = s.sealing.SealUntil(state.Records, wire.TypeString, r.ID, []byte("x"), s.sealing.Expiry(time.Hour))
	testutil.OK(t, err)
	id := bytes.Repeat([]byte{1}, 8)
	for _, op := range []entry.Op{
		{Kind: entry.Stage, ID: id},
		{Kind: entry.Stage, ID: id, Data: r.Append(nil)},
		{Kind: entry.Replace, ID: id, Data: entry.AppendReplace(nil, 1, true)},
	} {
		_, err := s.writeClusterOp(t.Context(), op)
		testutil.OK(t, err)
	}
	return s
}

// loginReads has one function per way of reading a record. Each reports whether "login" reads as missing.
var loginReads = map[string]func(*testing.T, *Store) bool{
	"Load": func(t *testing.T, s *Store) bool {
		r, err := s.Load(t.Context(), []byte("login"), true)
		return err == wire.NotOK && r.Version == 0
	},
	"Batch": func(t *testing.T, s *Store) bool {
		request := &store.Request{Op: store.Load, ID: []byte("login")}
		result := optional.Of(s).Batcher.Batch(t.Context(), []*store.Request{request})[0]
		if result.Err == store.ErrAlone {
			result = store.Do(t.Context(), s, request)
		}
		return result.Err == wire.NotOK && result.Version == 0
	},
	"Read": func(t *testing.T, s *Store) bool {
		records, err := s.Read(t.Context(), []store.Name{{Key: "login"}}, store.Values)
		return err == nil && records[0].Version == 0
	},
}

func TestRecordThatOutlivesItsKeyIsMissing(t *testing.T) {
	for name, isMissing := range loginReads {
		testutil.RunBubble(t, name, func(t *testing.T) {
			var ahead atomic.Int64
			s := openWithLogin(t, &ahead)
			if isMissing(t, s) {
				t.Fatal("the record is missing although its key exists")
			}
			ahead.Store(int64(3 * time.Hour))
			testutil.Eventually(t, "the key is erased", func() bool {
				rings, err := seal.Show(s.cfg.Seal)
				return err == nil && time.Until(rings[0].Until) > 2*time.Hour
			})
			if !isMissing(t, s) {
				t.Error("the record does not read as missing")
			}
			_, err := s.Put(t.Context(), []byte("login"), wire.Record{}, wire.Condition{If: wire.IfAbsent})
			if err != nil {
				t.Errorf("the record cannot be created again: %v", err)
			}
		})
	}
}

// TestKeyErasedEarlyDeletesNothing checks that a node whose key file is ahead of the log time keeps the records that it
// cannot decrypt, because other nodes may still have their keys.
func TestKeyErasedEarlyDeletesNothing(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := openWithLogin(t, new(atomic.Int64))
		keys, err := seal.Open(s.cfg.Seal)
		testutil.OK(t, err)
		defer keys.Close()
		testutil.OK(t, keys.Advance(s.sealing.Expiry(3*time.Hour)))
		testutil.OK(t, s.ReloadSeal())
		for name, isMissing := range loginReads {
			if !isMissing(t, s) {
				t.Errorf("%s: the record does not read as missing", name)
			}
		}
		_, err = s.Load(t.Context(), []byte("login"), false)
		testutil.OK(t, err)
	})
}

// TestReadRepairKeepsANewerWrite stores a login again after a read has found that it outlived its key, and before
// the read deletes it.
func TestReadRepairKeepsANewerWrite(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var ahead atomic.Int64
		s := openWithLogin(t, &ahead)
		name := state.Name{In: state.Records, ID: []byte("login")}
		found, _, err := s.read(t.Context(), replica.Query{In: name.In, ID: name.ID, Data: true})
		testutil.OK(t, err)
		ahead.Store(int64(3 * time.Hour))
		testutil.Eventually(t, "the record has outlived its key", func() bool { return s.hasOutlivedKey(&found) })

		_, err = s.Put(t.Context(), name.ID, wire.Record{Value: []byte("new")}, wire.Condition{})
		testutil.OK(t, err)
		s.deleteOutlived(t.Context(), []state.Name{name}, []state.Data{found})
		if _, err := s.Load(t.Context(), name.ID, true); err != nil {
			t.Errorf("reading the new login: %v", err)
		}
	})
}
