package keyspace

import (
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/base/combiner"
	"github.com/distcache/distcache/internal/base/ratelog"
	"github.com/distcache/distcache/internal/core/access"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

var (
	// ErrWatched means that a record in Txn.Watched no longer has the expected version. The transaction had no effect.
	ErrWatched = errors.New("a watched record has changed")
	// ErrTooLarge means that a transaction exceeds the size limits of one commit. The transaction had no effect.
	ErrTooLarge = errors.New("a transaction can change up to 4 MiB here (1024 keys during an upgrade)")
	// ErrKeyLength means that the store cannot hold a key of this length. Empty keys and keys longer than wire.MaxKey
	// need a [store.Wide].
	ErrKeyLength = errors.New("the store does not support a key of this length")
	// ErrMemoryLimit means that the values a transaction tried to read exceed the memory limit.
	ErrMemoryLimit = errors.New("too many values at a time")
	// ErrNeedsUpgrade means that the operation needs a newer store. A store of the first release supports only
	// single-key operations on strings in database 0.
	ErrNeedsUpgrade = errors.New("a node or server of an older version can't do that yet")
	// ErrAbandoned means that the client disconnected, as reported by Txn.Abandoned. The transaction had no effect.
	ErrAbandoned = errors.New("the client has disconnected")
)

// A Txn describes a transaction for [Engine.Do]: the function to run, and the records (keys) that it expects to use.
type Txn struct {
	Names []store.Name // the records that Run uses, prefetched in one read
	// Brief is true if the Run function needs only the metadata of the records in Names, and not their values.
	Brief bool
	// Reads lists additional records to prefetch, which the transaction reads but rarely writes. Unlike the records in
	// Names, they are not locked.
	Reads  []store.Name
	Writes bool // Writes is true if Run may write. Run then holds this node's locks on the keys in Names.
	// Publishes is true if Run may publish messages. Such transactions share commits even if they name no records. It
	// may be set only if Writes is true.
	Publishes bool
	// Speculative is true if Run may well find nothing to do, like a blocked command that competes with other servers
	// for one element. Its first lost conflict does not make it ask for a lease on its keys, because the lease would
	// probably go unused and delay other writers.
	Speculative bool

	// Loaded, if not nil, is the record Names[0] as Engine.Load returned it after the command arrived. The first
	// attempt uses it instead of reading the record again. It may be set only if Writes is false.
	Loaded *wire.Record

	// Watched maps records to the versions that they must still have, as in the Redis WATCH command. Version 0 means
	// that the key must not exist.
	Watched map[store.Name]uint64

	// Run is the body of the transaction. It may be called several times. If it returns an error, its changes are
	// rolled back.
	Run func(*Tx) error

	// Abandoned, if not nil, reports whether the transaction must not take effect, for example because the client has
	// disconnected. It is called before Run and again just before the commit. An abandoned transaction fails with
	// ErrAbandoned.
	Abandoned func() bool

	// Memory is the account to which the memory of the transaction's records is charged. If it is nil, the engine's own
	// memory pool is used.
	//
	// If Run returns [budget.ErrBusy], Engine.Do resets the account, waits for memory and calls Run again. So Run must
	// first let go of everything that it has charged.
	Memory *budget.Lease

	// Client is the client to whose rights the transaction is limited, or nil if there are no limits.
	Client *access.Client

	group bool // whether Run executes the transactions of several commands
	ctx   context.Context
	err   error
}

// An Engine executes transactions on a store. It is safe for concurrent use. Create one with [New].
type Engine struct {
	store       store.Records
	keyspace    store.Keyspace // keyspace is the store if it supports multi-key operations, and nil otherwise.
	nonBlocking store.NonBlocking
	async       store.AsyncStore
	batcher     store.Batcher // batcher is the store if it executes batches and is not asynchronous, and nil otherwise.
	inMemory    bool          // whether the store serves all requests from memory, without blocking
	log         *ratelog.Logger
	pool        *budget.Pool
	combiner    *combiner.Combiner[*Txn]
	seed        maphash.Seed
	helpers     chan struct{}

	sizes     sizeHints
	pageCache *pageCache
	wide      atomic.Bool // wide is true once the store has confirmed that it accepts wide requests.
	// notifies is true once the store has confirmed that it accepts keyspace notifications. Otherwise notifyPause, if
	// not nil, holds the earliest time for the next probe.
	notifies    atomic.Bool
	notifyPause atomic.Pointer[time.Time]

	// contested tracks the keys that recently had write conflicts. It is indexed by key hash. Each element is the time,
	// in Unix nanoseconds, until which other nodes are assumed to be writing that key too.
	contested [1024]atomic.Int64
}

// New returns an Engine on the store s. The parameter memory is the limit, in bytes, shared by all transactions whose
// Txn.Memory is nil. Store failures are logged to log.
func New(s store.Records, memory int, log *ratelog.Logger) *Engine {
	e := &Engine{store: s, log: log, pool: budget.NewPool(memory), combiner: combiner.New[*Txn](),
		seed: maphash.MakeSeed(), helpers: make(chan struct{}, maxHelpers), pageCache: newPageCache()}
	e.keyspace, _ = s.(store.Keyspace)
	e.nonBlocking, _ = s.(store.NonBlocking)
	if e.async, _ = s.(store.AsyncStore); e.async == nil {
		e.batcher, _ = s.(store.Batcher)
	}
	e.inMemory = e.nonBlocking != nil && e.nonBlocking.NonBlocking(store.Load) &&
		e.nonBlocking.NonBlocking(store.Put) && e.nonBlocking.NonBlocking(store.Erase)
	return e
}

// InMemory reports whether the store serves all requests from this process's memory, without blocking.
func (e *Engine) InMemory() bool { return e.inMemory }

// Do executes txn, retrying it after conflicts and when it has to wait for memory. It returns the error of txn.Run, an
// error of this package, or a store error. After a store error the outcome is unknown, except for [store.ErrFull] and
// [budget.ErrBusy], which mean that nothing changed.
//
// Do may return long after ctx is done if it shares a commit that is being resent; see [ResendWhile].
func (e *Engine) Do(ctx context.Context, txn *Txn) error {
	if err := txn.authorize(ctx); err != nil {
		return err
	}
	if txn.Memory == nil {
		lease := e.pool.Lease()
		txn.Memory = &lease
		defer func() {
			lease.Release()
			txn.Memory = nil
		}()
	}
	for {
		// Wait for memory and retry, unless txn combines several pipelined commands. Those commands are retried
		// separately, and wait then.
		if err := e.try(ctx, txn); err != budget.ErrBusy || txn.group || txn.Memory.Wait(ctx) != nil {
			return err
		}
	}
}

// try executes txn like Do, but returns budget.ErrBusy instead of waiting for memory.
func (e *Engine) try(ctx context.Context, txn *Txn) error {
	txn.ctx, txn.err = ctx, nil
	if !txn.Writes || len(txn.Names) == 0 && len(txn.Watched) == 0 && !txn.Publishes {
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
	if len(keyHashes) == 0 {
		keyHashes = append(keyHashes, publishLock)
	}
	if !e.combiner.Do(ctx, keyHashes, txn, e.execute, (*Txn).failAfterPanic) {
		return ErrNotExecuted
	}
	return txn.err
}

func (e *Engine) hash(n *store.Name) uint64 { return maphash.String(e.seed, n.Key) + uint64(n.DB) }

// failAfterPanic fails a transaction whose batch panicked. Its outcome is reported as unknown.
func (txn *Txn) failAfterPanic() { txn.err = wire.Disconnected }

const (
	maxParallelCalls = 64   // the maximum number of concurrent calls in one Engine.Each
	maxHelpers       = 1024 // the maximum number of helper goroutines across all calls of Engine.Each
)

// Each calls f(i) for every i from 0 to n-1, and waits for the calls to finish. Unless the store is in memory, the
// calls run concurrently.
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

// Versions returns the current version of each named record, or 0 for a record that does not exist.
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
