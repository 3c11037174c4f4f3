package lincheck

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// Accounts is a bank-transfer test for multi-key transactions. Clients transfer amounts between account records. Each
// transfer atomically updates two accounts and a transfer counter. Accounts checks these invariants:
//
//  1. An atomic read of all accounts always finds the same sum.
//  2. No two transfers get the same counter value.
//  3. A read sees every transfer that was acknowledged before the read began.
//
// Together they show that the history of all clients is linearizable.
type Accounts struct {
	DB uint8 // database that holds the accounts

	mu sync.Mutex
	// last is the highest value of the transfer counter that an acknowledged transfer has written.
	last     uint64
	moves    map[uint64]bool // moves holds the value of the transfer counter after each acknowledged transfer.
	replaced bool            // replaced is true once a backup has been restored, which may have undone transfers.
}

const (
	accounts  = 10
	balance   = 100 // initial balance of each account
	moveCount = "moves"
)

// ErrAccounts is wrapped by every error that reports a violated invariant of [Accounts].
var ErrAccounts = errors.New("inconsistent accounts")

func (a *Accounts) names(numbers ...int) []store.Name {
	names := []store.Name{{DB: a.DB, Key: moveCount}}
	for _, i := range numbers {
		names = append(names, store.Name{DB: a.DB, Key: fmt.Sprint("account ", i)})
	}
	return names
}

func (a *Accounts) all() []store.Name {
	numbers := make([]int, accounts)
	for i := range numbers {
		numbers[i] = i
	}
	return a.names(numbers...)
}

// Replaced must be called before a backup is restored to the store under test. A restore may undo transfers, so from
// then on only the sum of the account balances is checked.
func (a *Accounts) Replaced() {
	a.mu.Lock()
	a.replaced = true
	a.mu.Unlock()
}

// read atomically reads the named records: first the transfer counter, then accounts. It checks that all or none of
// them exist, and that the counter includes every transfer acknowledged before the read.
func (a *Accounts) read(ctx context.Context, s store.Keyspace, names []store.Name, how store.How) (values []int64,
	records []wire.Record, err error) {
	a.mu.Lock()
	last := a.last
	a.mu.Unlock()
	if records, err = s.Read(ctx, names, how|store.Values); err != nil {
		return nil, nil, err
	}
	present := 0
	for _, r := range records {
		if r.Version > 0 {
			present++
			values = append(values, int64(binary.BigEndian.Uint64(r.Value)))
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case present != 0 && present != len(records):
		return nil, nil, fmt.Errorf("%w: only %d of %d records exist", ErrAccounts, present, len(records))
	case a.replaced:
	case present == 0 && last > 0, present > 0 && uint64(values[0]) < last:
		return nil, nil, fmt.Errorf("%w: stale read after %d transfers: got %v", ErrAccounts, last, values)
	}
	return values, records, nil
}

// CheckSum reads all accounts atomically, and returns an error that wraps [ErrAccounts] if their sum is wrong.
func (a *Accounts) CheckSum(ctx context.Context, s store.Keyspace) error {
	values, _, err := a.read(ctx, s, a.all(), 0)
	if err != nil || len(values) == 0 {
		return err
	}
	sum := int64(0)
	for _, v := range values[1:] {
		sum += v
	}
	if sum != accounts*balance {
		return fmt.Errorf("%w: wrong sum after %d transfers: balances %v", ErrAccounts, values[0], values[1:])
	}
	return nil
}

// Move transfers a random amount between two random accounts. If the accounts do not exist yet, it creates them
// instead.
func (a *Accounts) Move(ctx context.Context, s store.Keyspace, rng *rand.Rand) error {
	two := rng.Perm(accounts)[:2]
	names, how := a.names(two...), store.How(0)
	if rng.IntN(2) == 0 {
		how = store.ToChange
	}
	values, records, err := a.read(ctx, s, names, how)
	if err != nil {
		return err
	}
	if len(values) == 0 {
		return a.open(ctx, s)
	}
	values[0]++
	amount := int64(rng.IntN(10))
	values[1], values[2] = values[1]-amount, values[2]+amount
	parts := make([]wire.Part, len(names))
	for i, n := range names {
		parts[i] = part(n, values[i], wire.Condition{If: wire.IfVersion, Version: records[i].Version})
	}
	if _, err = s.Commit(ctx, parts); err != nil {
		return err
	}
	return a.moved(uint64(values[0]))
}

// moved records an acknowledged transfer. It returns an error if another transfer had the same counter value.
func (a *Accounts) moved(number uint64) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.moves == nil {
		a.moves = make(map[uint64]bool)
	}
	if a.moves[number] && !a.replaced {
		return fmt.Errorf("%w: two transfers have the counter value %d", ErrAccounts, number)
	}
	a.moves[number], a.last = true, max(a.last, number)
	return nil
}

// Moves returns the number of acknowledged transfers.
func (a *Accounts) Moves() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.moves)
}

// open atomically creates all accounts and the transfer counter. It fails if any of them already exists.
func (a *Accounts) open(ctx context.Context, s store.Keyspace) error {
	var parts []wire.Part
	for i, n := range a.all() {
		value := int64(balance)
		if i == 0 {
			value = 0
		}
		parts = append(parts, part(n, value, wire.Condition{If: wire.IfAbsent}))
	}
	_, err := s.Commit(ctx, parts)
	return err
}

func part(n store.Name, value int64, c wire.Condition) wire.Part {
	return wire.Part{Do: wire.DoStore, DB: n.DB, Key: []byte(n.Key), If: c,
		Record: wire.Record{Value: binary.BigEndian.AppendUint64(nil, uint64(value))}}
}
