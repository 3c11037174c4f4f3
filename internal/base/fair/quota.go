package fair

import "sync"

// A Holder is one connection that holds parts of quotas. Its fields must not change while it holds any.
type Holder struct {
	Name       string // Name is the client's name. The holdings of all Holders with one name count together.
	Privileged bool   // Privileged is true for nodes and administrators, who have a reserve of an eighth of the limit.
	Evict      func() // Evict closes the connection. It is called on a goroutine of its own.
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
	return q.names[h.Name].total, len(q.names)
}

// Take gives h n units if the total stays within limit, and reports whether it did.
func (q *Quota) Take(h *Holder, n, limit int) bool { return q.take(h, n, limit, false) }

// Claim is like Take, but makes room if necessary. It evicts connections of the name that holds the most, as long as
// that name holds more than the name of h would. The units of an evicted connection count as free at once.
func (q *Quota) Claim(h *Holder, n, limit int) bool { return q.take(h, n, limit, h != nil) }

func (q *Quota) take(h *Holder, n, limit int, evict bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for n > limit-q.used {
		if !evict || n > limit || !q.evictFor(h, n, max(2, limit/8)) {
			return false
		}
	}
	q.add(h, n)
	return true
}

// evictFor evicts one connection in favor of h, which needs n more units, and reports whether it did. The reserve of a
// privileged client name does not count as held.
func (q *Quota) evictFor(h *Holder, n, reserve int) bool {
	exempt := map[bool]int{true: reserve}
	largest, most := share{}, q.names[h.Name].total+n-exempt[h.Privileged]
	for name, s := range q.names {
		if held := s.total - exempt[s.privileged]; held > most && name != h.Name {
			largest, most = s, held
		}
	}
	for other, held := range largest.holders {
		if held >= largest.total/len(largest.holders) { // Spare the connections that hold less than the average.
			q.add(other, -held)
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
	if h != nil {
		n = min(n, q.names[h.Name].holders[h])
	}
	q.add(h, -n)
}

func (q *Quota) add(h *Holder, n int) {
	q.used += n
	if h == nil {
		return
	}
	if q.names == nil {
		q.names = make(map[string]share)
	}
	s := q.names[h.Name]
	if s.holders == nil {
		s = share{privileged: h.Privileged, holders: make(map[*Holder]int)}
	}
	s.holders[h] += n
	if s.holders[h] == 0 {
		delete(s.holders, h)
	}
	s.total += n
	q.names[h.Name] = s
	if s.total == 0 {
		delete(q.names, h.Name)
	}
}
