package keyspace

import (
	"hash/maphash"
	"testing"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// TestBatchesShareTheAllowances checks that only a limited number of batches get memory beside an exhausted pool.
func TestBatchesShareTheAllowances(t *testing.T) {
	pool := budget.NewPool(1 << 20)
	testutil.OK(t, pool.Take(t.Context(), pool.Limit()))
	read := func(size int) error {
		m := memoryAccount{payer: new(pool.Lease()), read: size}
		return m.reserve(0)
	}
	for range 2 {
		testutil.OK(t, read(2*budget.Allowance))
	}
	if err := read(budget.Allowance / 2); err != budget.ErrBusy {
		t.Errorf("a third batch got %v", err)
	}
	testutil.OK(t, read(budget.Small))
}

type fullStore struct{}

func (fullStore) CommandMemory() int { return budget.MinSize }

func TestShrunkenBudgetAdmitsFewValues(t *testing.T) {
	for values, want := range map[int]error{1: nil, 2: nil, 3: ErrMemoryLimit} {
		b := budget.New(10 * budget.MinSize)
		b.YieldTo(fullStore{})
		m := memoryAccount{payer: new(b.Work.Lease())}
		for range values {
			m.mayRead(wire.MaxChange)
			m.read += wire.MaxChange
		}
		if err := m.reserve(b.Work.Limit()); err != want {
			t.Errorf("with %d values: got %v, want %v", values, err, want)
		}
	}
}

// TestPagesAreReservedBeforeTheyAreRead checks that values that fit an allowance one by one still have size hints.
func TestPagesAreReservedBeforeTheyAreRead(t *testing.T) {
	e, page := &Engine{seed: maphash.MakeSeed()}, store.Name{Key: "page"}
	e.noteSize(page, 60_000)
	if got := e.readHint([]store.Name{page, page}); got != 120_000 {
		t.Errorf("two reads of a page reserve %d bytes", got)
	}
}

// TestReadOfAPageUsesThePoolOnlyWithoutAnAllowance uses a pool that has two allowances.
func TestReadOfAPageUsesThePoolOnlyWithoutAnAllowance(t *testing.T) {
	e, page := &Engine{seed: maphash.MakeSeed()}, store.Name{Key: "page"}
	e.noteSize(page, 60_000)
	pool := budget.NewPool(1 << 20)
	for i, wantsPool := range []bool{false, false, true} {
		testutil.OK(t, e.Expect(new(pool.Lease()), page))
		if usesPool := pool.Used() > 0; usesPool != wantsPool {
			t.Errorf("after %d reads, %d bytes of the pool are in use", i+1, pool.Used())
		}
	}
}
