package combiner

import "sync"

const (
	shardCount   = 64
	maxFreeLocks = 16 // the number of unused locks that each shard keeps for reuse
)

// A lockTable holds a lock for each key that is in use. Unlike a fixed array of striped locks, it never makes an update
// wait for a slow update of another key.
type lockTable[W any] struct {
	shards [shardCount]shard[W]
}

// A shard holds the locks of the keys whose hashes are equal modulo shardCount.
type shard[W any] struct {
	mu    sync.Mutex
	inUse map[uint64]*keyLock[W]
	free  []*keyLock[W] // unused locks, kept to avoid two allocations per update
	delay keyDelay[W]
}

func (t *lockTable[W]) shardOf(hash uint64) *shard[W] { return &t.shards[hash%shardCount] }

// pin returns the lock for a key hash, creating the lock if necessary. The lock stays in the table until the matching
// call of unpin. pin does not acquire the lock.
func (t *lockTable[W]) pin(hash uint64) *keyLock[W] {
	s := t.shardOf(hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.inUse[hash]
	if l == nil {
		if last := len(s.free) - 1; last >= 0 {
			l, s.free = s.free[last], s.free[:last]
		} else {
			l = &keyLock[W]{held: make(chan struct{}, 1)}
		}
		if s.inUse == nil {
			s.inUse = make(map[uint64]*keyLock[W])
		}
		l.hash, s.inUse[hash] = hash, l
	}
	l.users++
	s.countArrival(l)
	return l
}

// unpin undoes one call of pin for each of locks, and removes from the table the locks that are no longer in use.
func (t *lockTable[W]) unpin(locks []*keyLock[W]) {
	for _, l := range locks {
		s := t.shardOf(l.hash)
		s.mu.Lock()
		s.unpin(l)
		s.mu.Unlock()
	}
}

// unpin removes one user of l. The caller holds s.mu.
func (s *shard[W]) unpin(l *keyLock[W]) {
	l.users--
	if l.users == 0 {
		delete(s.inUse, l.hash)
		if len(s.free) < maxFreeLocks {
			s.free = append(s.free, l)
		}
	}
}

// users returns the current value of l.users.
func (t *lockTable[W]) users(l *keyLock[W]) int {
	s := t.shardOf(l.hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	return l.users
}
