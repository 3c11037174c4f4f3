package combiner

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"testing"
)

// TestLateUpdateJoinsBatch checks that an update that arrives while its key is locked is executed in the lock holder's
// batch.
func TestLateUpdateJoinsBatch(t *testing.T) {
	c := New[int]()
	keyHashes, onPanic := []uint64{7}, func(int) { t.Error("onPanic was called without a panic") }
	began, calls := make(chan struct{}), 0
	execute := func(all func() []int) int {
		calls++
		if got := all(); !slices.Equal(got, []int{1}) {
			t.Errorf("got initial batch %v, want [1]", got)
		}
		close(began)
		got := all()
		for ; len(got) < 2; got = all() {
			runtime.Gosched()
		}
		return len(got)
	}
	var wg sync.WaitGroup
	do := func(update int) {
		if !c.Do(t.Context(), keyHashes, update, execute, onPanic) {
			t.Errorf("update %d was not executed", update)
		}
	}
	wg.Go(func() { do(1) })
	<-began
	wg.Go(func() { do(2) })
	wg.Wait()
	if calls != 1 {
		t.Errorf("got %d batches for two updates, want 1", calls)
	}
}

// TestOtherKeysDoNotWait checks that a slow update of many keys does not delay updates of other keys, however the key
// hashes are distributed.
func TestOtherKeysDoNotWait(t *testing.T) {
	c := New[int]()
	var many []uint64
	for hash := range uint64(5000) {
		many = append(many, hash)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel() // a canceled context makes Do fail instead of waiting
	one := func(func() []int) int { return 1 }
	c.Do(t.Context(), many, 1, func(func() []int) int {
		for hash := uint64(5000); hash < 10_000; hash++ {
			if !c.Do(ended, []uint64{hash}, 2, one, nil) {
				t.Fatalf("the update of key %d had to wait", hash)
			}
		}
		if c.Do(ended, []uint64{7, 20_000}, 3, one, nil) {
			t.Error("an update of a locked key did not wait")
		}
		return 1
	}, func(int) {})
}
