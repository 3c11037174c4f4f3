package wait

import "sync"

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
func (m *Mutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock releases m, which must be locked.
func (m *Mutex) Unlock() { <-m.held }
