package keyspace_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

func TestPutUnchangedCommitsOnlyACheck(t *testing.T) {
	e, s := newInterceptedEngine(t)
	put(t, s.Wide, "k", "value")
	var committed []wire.Part
	s.commit = func(ctx context.Context, parts []wire.Part) (uint64, error) {
		committed = append(committed, parts...)
		return s.Wide.Commit(ctx, parts)
	}
	testutil.OK(t, e.Do(t.Context(), onK(func(tx *keyspace.Tx) (err error) {
		for range 2 * codec.MaxNotifications {
			err = errors.Join(err, tx.PutUnchanged(name("k")))
		}
		return err
	})))
	if len(committed) != 1 || committed[0].Do != wire.DoCheck || committed[0].If.If != wire.IfVersion {
		t.Errorf("got the parts %+v, want one version check", committed)
	}
}

func TestPutUnchangedChecksEachRecordOnce(t *testing.T) {
	e, s := newInterceptedEngine(t)
	put(t, s.Wide, "k", "value")
	put(t, s.Wide, "other", "value")
	var committed []wire.Part
	s.commit = func(ctx context.Context, parts []wire.Part) (uint64, error) {
		committed = append(committed, parts...)
		return s.Wide.Commit(ctx, parts)
	}
	testutil.OK(t, e.Do(t.Context(), onK(func(tx *keyspace.Tx) (err error) {
		for range 3 {
			err = errors.Join(err, tx.PutUnchanged(name("k")), tx.PutUnchanged(name("other")))
		}
		return err
	})))
	var checked []string
	for _, p := range committed {
		if p.If.If == wire.IfVersion {
			checked = append(checked, string(p.Key))
		}
	}
	if !slices.Equal(checked, []string{"k", "other"}) || len(committed) > 3 {
		t.Errorf("got the parts %+v, want two version checks and at most one notification", committed)
	}
}

// TestPutUnchangedNoticesAnOutdatedRead sets k to the value that it has just had.
func TestPutUnchangedNoticesAnOutdatedRead(t *testing.T) {
	for _, isOldStore := range []bool{false, true} {
		e, s := newInterceptedEngine(t)
		if isOldStore {
			s.hideNotifications()
		}
		put(t, s.Wide, "k", "0")
		outdated, err := s.Wide.Read(t.Context(), names("k"), store.Values)
		testutil.OK(t, err)
		put(t, s.Wide, "k", "1")
		runs, read := 0, s.read
		s.read = func(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
			if names[0].Key == "k" && runs <= 1 {
				return slices.Clone(outdated), nil
			}
			return read(ctx, names, how)
		}
		testutil.OK(t, e.Do(t.Context(), onK(func(tx *keyspace.Tx) error {
			runs++
			if value, err := get(tx, "k"); err != nil || value == "0" {
				return tx.PutUnchanged(name("k"))
			}
			return tx.Put(name("k"), &wire.Record{Value: []byte("0")})
		})))
		s.wantK(t, "0")
	}
}

func TestPutUnchangedNeedsWriteAccess(t *testing.T) {
	e, s := newInterceptedEngine(t)
	put(t, s.Wide, "k", "value")
	txn := onK(func(tx *keyspace.Tx) error { return tx.PutUnchanged(name("k")) })
	rule := access.Rule{Read: access.Grant{Databases: []int{int(name("k").DB)}}}
	txn.Client = clientsWithRules(t, map[string]access.Rule{"reader": rule})("reader")
	if err := e.Do(t.Context(), txn); !errors.Is(err, wire.Denied) {
		t.Errorf("got %v, want Denied", err)
	}
}
