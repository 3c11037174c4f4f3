package fair

import (
	"sync"
	"sync/atomic"
)

// A Holder is one connection that holds parts of quotas. Its fields must not change while it holds any.
type Holder struct {
	Name       string // Name is the client's first name. The holdings of all Holders with one name count together.
	Privileged bool   // Privileged is true for nodes and administrators, who have a reserve of an eighth of the limit.
	Evict      func() // Evict closes the connection. It is called on a goroutine of its own.

	renamed atomic.Pointer[string] // nil until Rename is called
}

// Rename gives h another name, and may be called at any time. Each Quota moves the units of h to that name when it is
// next called with h; see [Quota.Update].
func (h *Holder) Rename(name string) { h.renamed.Store(&name) }

// CurrentName returns the name from the latest call of Rename, or else h.Name.
func (h *Holder) CurrentName() string {
	if name := h.renamed.Load(); name != nil {
		return *name
	}
	return h.Name
}

// A Quota accounts a limited resource, such as connections or bytes of memory, to the names of the clients that hold
// it. When the resource runs out, the name that holds the most is refused or loses some (max-min fairness). A nil
// *Holder stands for the server itself, which neither evicts nor is evicted. The zero Quota is empty, and a Quota is
// safe for concurrent use.
type Quota struct {
	mu    sync.Mutex
	used  int
	names map[string]share
}

// A share is what one name holds.
type share struct {
	total      int
	holders    map[*Holder]int
	privileged bool
}

// Used returns the number of units that are taken.
func (q *Quota) Used() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.used
}

// Held returns the number of units that the name of h holds, and the number of names that hold any.
func (q *Quota) Held(h *Holder) (units, names int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	name := q.follow(h)
	return q.names[name].total, len(q.names)
}

// Update accounts the units of h to its current name.
func (q *Quota) Update(h *Holder) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.follow(h)
}

// follow returns the current name of h, which may be nil, and moves the units of h to that name. The caller holds q.mu.
func (q *Quota) follow(h *Holder) string {
	if h == nil {
		return ""
	}
	renamed := h.renamed.Load()
	if renamed == nil {
		return h.Name
	}
	for name, s := range q.names {
		if held := s.holders[h]; held > 0 && name != *renamed {
			q.add(name, h, -held)
			q.add(*renamed, h, held)
			break
		}
	}
	return *renamed
}

// Take gives h n units if the total stays within limit, and reports whether it did.
func (q *Quota) Take(h *Holder, n, limit int) bool { return q.take(h, n, limit, false) }

// Claim is like Take, but makes room if necessary. It evicts connections of the name that holds the most, as long as
// that name holds more than the name of h would. The units of an evicted connection count as free at once.
func (q *Quota) Claim(h *Holder, n, limit int) bool { return q.take(h, n, limit, h != nil) }

func (q *Quota) take(h *Holder, n, limit int, evict bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	name := q.follow(h)
	for n > limit-q.used {
		if !evict || n > limit || !q.evictFor(name, h, n, max(2, limit/8)) {
			return false
		}
	}
	q.add(name, h, n)
	return true
}

// evictFor evicts one connection in favor of h, which has the given name and needs n more units, and reports whether it
// did. The reserve of a privileged client name does not count as held.
func (q *Quota) evictFor(name string, h *Holder, n, reserve int) bool {
	exempt := map[bool]int{true: reserve}
	victim, most := name, q.names[name].total+n-exempt[h.Privileged]
	for other, s := range q.names {
		if held := s.total - exempt[s.privileged]; held > most && other != name {
			victim, most = other, held
		}
	}
	if victim == name {
		return false
	}
	largest := q.names[victim]
	for other, held := range largest.holders {
		if held >= largest.total/len(largest.holders) { // Spare the connections that hold less than the average.
			q.add(victim, other, -held)
			go other.Evict()
			return true
		}
	}
	return false
}

// Give returns n units that h has taken. It ignores the units that became free when h was evicted.
func (q *Quota) Give(h *Holder, n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	name := q.follow(h)
	if h != nil {
		n = min(n, q.names[name].holders[h])
	}
	q.add(name, h, -n)
}

func (q *Quota) add(name string, h *Holder, n int) {
	q.used += n
	if h == nil {
		return
	}
	if q.names == nil {
		q.names = make(map[string]share)
	}
	s := q.names[name]
	if s.holders == nil {
		s = share{privileged: h.Privileged, holders: make(map[*Holder]int)}
	}
	s.holders[h] += n
	if s.holders[h] == 0 {
		delete(s.holders, h)
	}
	s.total += n
	q.names[name] = s
	if s.total == 0 {
		delete(q.names, name)
	}
}
