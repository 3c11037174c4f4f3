package wait

import (
	"context"
	"sync"
)

// A Mutex is a lock that may be held while waiting for a timer or for another node. The zero value is unlocked.
//
// It replaces sync.Mutex in code that is tested with testing/synctest. A goroutine that waits for a sync.Mutex stops
// the test's fake clock, so the holder's timer would never fire. A goroutine that waits for this Mutex lets the clock
// advance.
type Mutex struct {
	once sync.Once
	held chan struct{} // held contains one element while the Mutex is locked.
}

// Lock blocks until it holds m. Waiting goroutines get the lock in the order in which they arrived.
func (m *Mutex) Lock() { m.channel() <- struct{}{} }

// LockContext is like Lock, but gives up when ctx is done. It reports whether it holds m.
func (m *Mutex) LockContext(ctx context.Context) bool {
	select {
	case m.channel() <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// TryLock locks m if that is possible without waiting, and reports whether it did.
func (m *Mutex) TryLock() bool {
	select {
	case m.channel() <- struct{}{}:
		return true
	default:
		return false
	}
}

func (m *Mutex) channel() chan struct{} {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	return m.held
}

// Unlock releases m, which must be locked.
func (m *Mutex) Unlock() { <-m.held }
