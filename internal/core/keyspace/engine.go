package keyspace

import (
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/base/combiner"
	"github.com/distcache/distcache/internal/base/ratelog"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

var (
	// ErrWatched says that a record of Work.Watched has another version. Nothing has changed.
	ErrWatched = errors.New("a watched record has changed")
	// ErrLarge says that a work changes more than a commit may have. Nothing has changed.
	ErrTooLarge = errors.New("a transaction can change up to 1024 records, with 4 MiB, here")
	// ErrMemoryLimit says that a work has asked for more values than there is memory for.
	ErrMemoryLimit = errors.New("too many values at a time")
	// ErrNeedsUpgrade says that the store has only strings of database 0 as yet, which change one by one.
	ErrNeedsUpgrade = errors.New("a node or server of an older version can't do that yet")
	// ErrAbandoned means that Work.Abandoned returned true. Nothing has changed.
	ErrAbandoned = errors.New("the client has disconnected")
)

// A Work is something to be done with records.
type Txn struct {
	Names  []store.Name // the records that Run begins with, which are read together
	Brief  bool         // Run needs no values of these
	Reads  []store.Name // others that Run reads and seldom changes: it takes no turns for these
	Writes bool         // Run may change records; it waits until nobody else on this node changes those of Names

	// Watched are the versions that records must have, 0 for none.
	Watched map[store.Name]uint64

	// Run does the work. If it returns an error, nothing changes.
	Run func(*Tx) error

	// Abandoned, if not nil, reports whether the client has gone. It is called before Run and again just before the
	// commit. An abandoned work changes nothing and ends with ErrAbandoned.
	Abandoned func() bool

	// Memory pays for the records that the work reads and writes. If Run returns [budget.ErrBusy], it must have dropped
	// all that it has charged to Memory: Do then waits for memory and runs the work again. If Memory is nil, the work
	// uses the engine's own pool.
	Memory *budget.Lease

	group bool // Run executes the works of several pipelined commands
	ctx   context.Context
	err   error
}

// An Engine carries out works. Make one with [New]. Any number of goroutines may use it at once.
type Engine struct {
	store       store.Records
	keyspace    store.Keyspace // the same, if it is one
	nonBlocking store.NonBlocking
	async       store.AsyncStore
	inMemory    bool // it answers everything from memory
	log         *ratelog.Logger
	pool        *budget.Pool
	combiner    *combiner.Combiner[*Txn]
	seed        maphash.Seed
	helpers     chan struct{}

	sizes sizeHints

	// contested has, by the hashes of names, the unix times in ns until which other nodes are taken to change them too.
	contested [1024]atomic.Int64
}

// New returns an engine on a store. Works without a lease share a pool of memory bytes. Failures of the store go to
// log.
func New(s store.Records, memory int, log *ratelog.Logger) *Engine {
	e := &Engine{store: s, log: log, pool: budget.NewPool(memory), combiner: combiner.New[*Txn](), seed: maphash.MakeSeed(),
		helpers: make(chan struct{}, maxHelpers)}
	e.keyspace, _ = s.(store.Keyspace)
	e.nonBlocking, _ = s.(store.NonBlocking)
	e.async, _ = s.(store.AsyncStore)
	e.inMemory = e.nonBlocking != nil && e.nonBlocking.NonBlocking(store.Load) && e.nonBlocking.NonBlocking(store.Put) &&
		e.nonBlocking.NonBlocking(store.Erase)
	return e
}

// InMemory tells whether the store answers everything from the memory of this process.
func (e *Engine) InMemory() bool { return e.inMemory }

// Do carries out a work. The error is that of Run, or one of this package, or one of the store: then nobody knows
// whether the records have changed, unless it is [store.ErrFull] or [budget.ErrBusy].
func (e *Engine) Do(ctx context.Context, txn *Txn) error {
	if txn.Memory == nil {
		lease := e.pool.Lease()
		txn.Memory = &lease
		defer func() {
			lease.Release()
			txn.Memory = nil
		}()
	}
	for {
		// The members of a group wait by themselves.
		if err := e.try(ctx, txn); err != budget.ErrBusy || txn.group || txn.Memory.Wait(ctx) != nil {
			return err
		}
	}
}

// try is Do without waiting for memory.
func (e *Engine) try(ctx context.Context, txn *Txn) error {
	txn.ctx, txn.err = ctx, nil
	if !txn.Writes || len(txn.Names) == 0 && len(txn.Watched) == 0 {
		e.execute(func() []*Txn { return []*Txn{txn} })
		return txn.err
	}
	keyHashes := make([]uint64, 0, 8)
	for i := range txn.Names {
		keyHashes = append(keyHashes, e.hash(&txn.Names[i]))
	}
	for n := range txn.Watched {
		keyHashes = append(keyHashes, e.hash(&n))
	}
	if !e.combiner.Do(ctx, keyHashes, txn, e.execute, (*Txn).failAfterPanic) {
		return wire.Disconnected
	}
	return txn.err
}

func (e *Engine) hash(n *store.Name) uint64 { return maphash.String(e.seed, n.Key) + uint64(n.DB) }

// spoil ends a work that was carried out with one that has panicked.
func (txn *Txn) failAfterPanic() { txn.err = wire.Disconnected }

const (
	maxParallelCalls = 64   // requests of a work that are carried out at the same time
	maxHelpers       = 1024 // goroutines of all works that do so
)

// Each calls f with the numbers up to n. If the store is one that has to be waited for, several calls run at a time.
func (e *Engine) Each(n int, f func(i int)) {
	var next atomic.Int64
	work := func() {
		for i := next.Add(1); i <= int64(n); i = next.Add(1) {
			f(int(i - 1))
		}
	}
	var helpers sync.WaitGroup
	if !e.inMemory {
		for range min(n, maxParallelCalls) - 1 {
			select {
			case e.helpers <- struct{}{}:
				helpers.Go(func() {
					work()
					<-e.helpers
				})
			default:
			}
		}
	}
	work()
	helpers.Wait()
}

// Versions finds the versions of records, 0 for those that are not there.
func (e *Engine) Versions(ctx context.Context, names []store.Name) ([]uint64, error) {
	lease := e.pool.Lease()
	defer lease.Release()
	b := &batch{e: e, ctx: ctx, payer: &lease}
	defer b.free()
	if err := b.read(slices.Clone(names), 0); err != nil {
		return nil, err
	}
	all := make([]uint64, len(names))
	for i := range names {
		all[i] = b.entry(names[i]).version
	}
	return all, nil
}
