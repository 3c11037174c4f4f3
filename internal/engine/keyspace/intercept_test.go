package keyspace_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/protocol/virtualkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// An interceptedStore is a store with all features, three of whose methods a test can replace. Calls through the field
// Wide bypass the replacements.
type interceptedStore struct {
	store.Wide
	read      func(context.Context, []store.Name, store.How) ([]wire.Record, error)
	commit    func(context.Context, []wire.Part) (uint64, error)
	checkWide func(context.Context) error
}

func (s *interceptedStore) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	return s.read(ctx, names, how)
}

func (s *interceptedStore) Commit(ctx context.Context, parts []wire.Part) (uint64, error) {
	return s.commit(ctx, parts)
}

func (s *interceptedStore) CheckWide(ctx context.Context) error { return s.checkWide(ctx) }

func newInterceptedEngine(t *testing.T) (*keyspace.Engine, *interceptedStore) {
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	s := &interceptedStore{Wide: m, read: m.Read, commit: m.Commit, checkWide: m.CheckWide}
	return keyspace.New(s, 64<<20, nil), s
}

// hideNotifications makes the store report that it does not accept keyspace notifications.
func (s *interceptedStore) hideNotifications() {
	s.read = func(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
		if names[0].Key == virtualkey.Notifications {
			return make([]wire.Record, 1), nil
		}
		return s.Wide.Read(ctx, names, how)
	}
}

// onK returns a transaction that locks the key "k", and may write.
func onK(run func(*keyspace.Tx) error) *keyspace.Txn {
	return &keyspace.Txn{Names: names("k"), Writes: true, Run: run}
}

func incrementK(tx *keyspace.Tx) error { return add(tx, name("k"), 1) }

// wantK checks the stored value of the key "k", which is "none" if the key does not exist.
func (s *interceptedStore) wantK(t *testing.T, want string) {
	t.Helper()
	if got := stored(t, s.Wide, "k"); got != want {
		t.Errorf("k is %s, want %s", got, want)
	}
}

// lockK holds e's lock on the key "k" until unlock is called. It must be called in a bubble.
func lockK(t *testing.T, e *keyspace.Engine) (unlock func()) {
	release, done := make(chan struct{}), make(chan error)
	go func() {
		done <- e.Do(t.Context(), onK(func(*keyspace.Tx) error {
			<-release
			return nil
		}))
	}()
	synctest.Wait()
	return func() {
		close(release)
		testutil.OK(t, <-done)
	}
}

// inOneBatch executes txns, which must lock the key "k", in order and as one batch. It returns their errors.
func inOneBatch(t *testing.T, e *keyspace.Engine, txns ...*keyspace.Txn) []error {
	errs := make([]error, len(txns))
	unlock := lockK(t, e)
	var calls sync.WaitGroup
	for i, txn := range txns {
		calls.Go(func() { errs[i] = e.Do(t.Context(), txn) })
		synctest.Wait()
	}
	unlock()
	calls.Wait()
	return errs
}

// clientsWithRules returns a function that returns the client with a given name. A name without a rule is unrestricted.
func clientsWithRules(t *testing.T, rules map[string]access.Rule) func(name string) *access.Client {
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	load := func(ctx context.Context, value bool) (wire.Record, error) {
		return m.Load(ctx, []byte(internalkey.Access), value)
	}
	guard := access.NewGuard(t.Context(), access.Config{Store: m, Load: load, Local: load,
		Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(guard.Close)
	_, err := guard.Change(t.Context(), func(p *access.Policy) error {
		p.Rules = rules
		return nil
	})
	testutil.OK(t, err)
	return func(name string) *access.Client { return guard.Relayed(name, "") }
}
