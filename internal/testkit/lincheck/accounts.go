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

// Accounts are records between which clients move amounts. Whoever reads all of them at once finds the same sum. Each
// move is one change of three records: two accounts, and the number of moves so far. No two moves have one number, and
// a read sees every move that was acknowledged before. So the story of all clients is linearizable.
type Accounts struct {
	DB uint8 // where they are

	mu       sync.Mutex
	last     uint64          // the greatest number of a move that was acknowledged
	moves    map[uint64]bool // those
	replaced bool            // see Replaced
}

const (
	accounts  = 10
	balance   = 100 // of each at the beginning
	moveCount = "moves"
)

// ErrAccounts matches the error for what no correct store does.
var ErrAccounts = errors.New("accounts")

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

// Replaced is called before a backup takes the place of all records: then moves may be gone, and only the sum counts.
func (a *Accounts) Replaced() {
	a.mu.Lock()
	a.replaced = true
	a.mu.Unlock()
}

// read reads accounts, of which there are all or none, behind the number of moves.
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
		return nil, nil, fmt.Errorf("%w: %d of %d are there", ErrAccounts, present, len(records))
	case a.replaced:
	case present == 0 && last > 0, present > 0 && uint64(values[0]) < last:
		return nil, nil, fmt.Errorf("%w: after %d moves a read has found %v", ErrAccounts, last, values)
	}
	return values, records, nil
}

// Look reads all accounts at once, and tells whether their sum is right.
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
		return fmt.Errorf("%w: after %d moves they have %v", ErrAccounts, values[0], values[1:])
	}
	return nil
}

// Move moves an amount between two accounts. Where there are none, it makes them all.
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

// moved notes a move that was acknowledged.
func (a *Accounts) moved(number uint64) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.moves == nil {
		a.moves = make(map[uint64]bool)
	}
	if a.moves[number] && !a.replaced {
		return fmt.Errorf("%w: two moves have the number %d", ErrAccounts, number)
	}
	a.moves[number], a.last = true, max(a.last, number)
	return nil
}

// Moves is how many moves were acknowledged.
func (a *Accounts) Moves() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.moves)
}

// open makes all accounts, unless there are some.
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
