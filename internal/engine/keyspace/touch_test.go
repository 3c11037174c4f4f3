package keyspace_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A touchStore counts the bytes of the values that are read and committed, and can refuse touches.
type touchStore struct {
	store.Keyspace
	narrow, refuses bool
	read, written   int
}

func (s *touchStore) CheckWide(context.Context) error {
	if s.narrow {
		return wire.UnknownRequest
	}
	return nil
}

func (s *touchStore) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	records, err := s.Keyspace.Read(ctx, names, how)
	for _, r := range records {
		s.read += len(r.Value)
	}
	return records, err
}

func (s *touchStore) Commit(ctx context.Context, parts []wire.Part) (uint64, error) {
	if (s.narrow || s.refuses) && slices.ContainsFunc(parts, func(p wire.Part) bool { return p.Do == wire.DoTouch }) {
		return 0, wire.OtherType
	}
	for _, p := range parts {
		s.written += len(p.Value)
	}
	return s.Keyspace.Commit(ctx, parts)
}

// TestSetExpiry checks the effect of Tx.SetExpiry among other operations, and how many bytes of values it moves.
func TestSetExpiry(t *testing.T) {
	k, hour := name("k"), &wire.Record{Timeout: time.Hour}
	expire := func(tx *keyspace.Tx) error { return tx.SetExpiry(k, hour) }
	appendX := func(tx *keyspace.Tx) error {
		r, err := tx.Get(k)
		if err != nil {
			return err
		}
		next := *r
		next.Value = append(slices.Clone(r.Value), 'x')
		return tx.Put(k, &next)
	}
	undone := func(tx *keyspace.Tx) error {
		defer tx.Undo(tx.Mark())
		return errors.Join(tx.SetExpiry(k, &wire.Record{}), appendX(tx))
	}
	var inner store.Keyspace
	overwrite := sync.OnceFunc(func() { put(t, inner, "k", "new") })
	overtaken := func(*keyspace.Tx) error { overwrite(); return nil }
	type steps []func(*keyspace.Tx) error
	for title, c := range map[string]struct {
		store         touchStore
		steps         steps
		want          string
		read, written int
	}{
		"alone":              {touchStore{}, steps{expire}, "value", 0, 0},
		"twice":              {touchStore{}, steps{expire, expire}, "value", 0, 0},
		"before a write":     {touchStore{}, steps{expire, appendX}, "valuex", 5, 6},
		"after a write":      {touchStore{}, steps{appendX, expire}, "valuex", 5, 6},
		"before a rollback":  {touchStore{}, steps{expire, undone}, "value", 5, 0},
		"with a conflict":    {touchStore{}, steps{expire, overtaken, appendX}, "newx", 6, 4},
		"on a narrow store":  {touchStore{narrow: true}, steps{expire}, "value", 5, 5},
		"refused by a store": {touchStore{refuses: true}, steps{expire}, "value", 5, 5},
	} {
		_, counting := newEngine(t)
		s := &c.store
		s.Keyspace, inner = counting.Keyspace, counting.Keyspace
		put(t, inner, "k", "value")
		testutil.OK(t, keyspace.New(s, 64<<20, nil).Do(t.Context(), &keyspace.Txn{Names: names("k"), Writes: true,
			Brief: true, Run: func(tx *keyspace.Tx) error {
				for _, step := range c.steps {
					if err := step(tx); err != nil {
						return err
					}
				}
				return nil
			}}))
		got, err := inner.Read(t.Context(), names("k"), store.Values)
		testutil.OK(t, err)
		if string(got[0].Value) != c.want || got[0].Timeout == 0 || s.read != c.read || s.written != c.written {
			t.Errorf("%s: %q with TTL %v, read %d and wrote %d bytes; want %q, %d and %d", title, got[0].Value,
				got[0].Timeout, s.read, s.written, c.want, c.read, c.written)
		}
	}
}
