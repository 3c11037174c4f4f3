package wait

import "sync"

// A Mutex is a lock that may be held while waiting for a timer or for another node. The zero value is unlocked.
//
// Unlike with a sync.Mutex, a goroutine that waits in Lock is durably blocked in the sense of testing/synctest. The
// fake clock of a test therefore advances, and the holder's wait can end.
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
