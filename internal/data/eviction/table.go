package eviction

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"sync/atomic"
)

const (
	// maxUses is the number of uses that a Table counts per record. With more, keys that are no longer popular stay
	// for too long.
	maxUses = 4
	// burstDivisor makes uses in quick succession, as within one web request, count once. A use counts only after as
	// many writes as the database has records, divided by burstDivisor.
	burstDivisor = 256
	// samples is the number of records that are compared to choose a victim.
	samples = 16
)

// A Table holds the group and the history of use of each record of one database, in five bytes per record. Its owner
// identifies records by slots, which are small numbers that it reuses. Time is measured in writes to the database.
//
// The zero value is an empty table. Write, Remove, Move and Truncate need exclusive access. All other methods
// may run concurrently.
type Table struct {
	groups []byte
	// uses holds the clock at each record's last use, plus the number of its earlier uses. It is accessed atomically.
	uses    []uint32
	clock   uint32 // clock advances by maxUses per write, and wraps around.
	records Sizes
}

// Records returns the number of records in each group. The caller must not modify the result.
func (t *Table) Records() *Sizes { return &t.records }

// Recyclable reports whether the database has Objects and no Queues; see [Usage].
func (t *Table) Recyclable() bool { return t.records.of[Objects] > 0 && t.records.of[Queues] == 0 }

// Write notes that the record in the slot has been created or rewritten, and now belongs to g, which must not be None.
func (t *Table) Write(slot int, g Group) {
	for slot >= len(t.groups) {
		t.groups, t.uses = append(t.groups, 0), append(t.uses, 0)
	}
	t.clock += maxUses
	earlier := uint32(0)
	if Group(t.groups[slot]) != None {
		t.Read(slot)
		t.Remove(slot)
		earlier = t.uses[slot] % maxUses
	}
	t.groups[slot], t.uses[slot] = byte(g), t.clock+earlier
	t.records.Add(g, 1)
}

// Remove forgets the record in the slot.
func (t *Table) Remove(slot int) {
	t.records.Add(Group(t.groups[slot]), -1)
	t.groups[slot] = byte(None)
}

// Move gives the record in the slot from, and its history, the lower slot to, which must be free.
func (t *Table) Move(from, to int) {
	t.groups[to], t.uses[to] = t.groups[from], t.uses[from]
	t.groups[from] = byte(None)
}

// Truncate forgets the slots from n on, which must be free. It releases their memory once they are the larger part.
func (t *Table) Truncate(n int) {
	n = min(n, len(t.groups))
	t.groups, t.uses = t.groups[:n], t.uses[:n]
	if cap(t.uses) > 2*n {
		t.groups, t.uses = slices.Clone(t.groups), slices.Clone(t.uses)
	}
}

// Read notes a use of the record in the slot, and reports whether the use has counted; see burstDivisor.
func (t *Table) Read(slot int) bool {
	idle, uses := t.history(slot)
	if int64(idle) <= (t.records.evictable+t.records.of[Objects])/burstDivisor {
		return false
	}
	atomic.StoreUint32(&t.uses[slot], t.clock+min(uses, maxUses-1))
	return true
}

// history returns the number of writes since the last use of the record in the slot, and the number of its uses.
func (t *Table) history(slot int) (idle, uses uint32) {
	u := atomic.LoadUint32(&t.uses[slot])
	return (t.clock - (u - u%maxUses)) / maxUses, u%maxUses + 1
}

// coldness returns the idle time per use of the record in the slot, scaled so that little is lost by rounding.
func (t *Table) coldness(slot int) int64 {
	idle, uses := t.history(slot)
	return int64(idle * maxUses / uses)
}

// A Chooser chooses distinct victims from a Table. Create it with [Table.Chooser]. It is valid until the table changes.
type Chooser struct {
	t       *Table
	records Sizes // records counts the records that have not been chosen.
	chosen  map[int]bool
	filter  [filterBits / 8]byte // filter is a Bloom filter with one hash function, which saves most lookups in chosen.
	random  rand.PCG
	misses  [Groups]int     // misses counts the random slots that held no candidate of a group.
	lists   map[Group][]int // lists holds the slots of the groups that are too rare to be found at random.
}

// Chooser returns a Chooser that has not chosen any record of t yet.
func (t *Table) Chooser() *Chooser {
	c := &Chooser{t: t, records: t.records, chosen: make(map[int]bool)}
	c.random.Seed(uint64(t.clock), uint64(t.records.evictable+t.records.of[Objects]))
	return c
}

// Choose returns the slot of the next victim, and reports whether there is one. The victim is one of the Objects if
// recycle is true, and otherwise evictable. Groups are compared by weights, or by their records if weights is nil.
func (c *Chooser) Choose(recycle bool, weights *Sizes) (victim int, ok bool) {
	if weights == nil {
		weights = &c.records
	}
	contenders := make([]Group, 0, bands)
	if recycle {
		contenders = append(contenders, Objects)
	} else {
		contenders = appendContenders(contenders, &c.records, weights)
	}
	coldest := int64(-1)
	for _, g := range contenders {
		var buffer [samples]int
		var coldness [samples]int64
		slots := c.sample(buffer[:0], g, max(1, samples/len(contenders)))
		for i, slot := range slots { // In a loop without branches, the cache misses overlap.
			coldness[i] = c.t.coldness(slot)
		}
		for i, slot := range slots {
			if coldness[i] > coldest {
				victim, coldest = slot, coldness[i]
			}
		}
	}
	if coldest < 0 {
		return 0, false
	}
	c.chosen[victim] = true
	c.filter[victim%filterBits/8] |= 1 << (victim % 8)
	c.records.Add(Group(c.t.groups[victim]), -1)
	return victim, true
}

const filterBits = 4096

func (c *Chooser) isChosen(slot int) bool {
	return c.filter[slot%filterBits/8]&(1<<(slot%8)) != 0 && c.chosen[slot]
}

// slotsPerMiss is about how many slots a sequential search covers in the time that one random access takes.
const slotsPerMiss = 64

// sample fills dst with the slots of n random records of g that have not been chosen, or of all if there are few.
//
// It tries random slots until that has cost as much as listing the group, and then draws from the list. So a hundred
// large records are found quickly among a million small records.
func (c *Chooser) sample(dst []int, g Group, n int) []int {
	groups, left := c.t.groups, int(c.records.of[g])
	if left == 0 {
		return dst
	}
	for left > samples && c.misses[g] < left+len(groups)/slotsPerMiss {
		var slots [samples]int
		var found [samples]byte
		for i := range slots {
			slots[i] = c.intN(len(groups))
			found[i] = groups[slots[i]]
		}
		for i, slot := range slots {
			if Group(found[i]) != g || c.isChosen(slot) {
				c.misses[g]++
				continue
			}
			dst = append(dst, slot)
			if len(dst) == n {
				return dst
			}
		}
	}
	list := c.list(g)
	for i := 0; i < len(list) && len(dst) < n; { // a partial Fisher-Yates shuffle
		j := i + c.intN(len(list)-i)
		list[i], list[j] = list[j], list[i]
		if c.isChosen(list[i]) {
			list[i] = list[len(list)-1]
			list = list[:len(list)-1]
		} else {
			dst = append(dst, list[i])
			i++
		}
	}
	c.lists[g] = list
	return dst
}

// list returns the slots of the records of g. It may include records that have been chosen.
func (c *Chooser) list(g Group) []int {
	if c.lists == nil {
		c.lists = make(map[Group][]int)
	}
	list := c.lists[g]
	if list == nil {
		for slot := 0; int64(len(list)) < c.t.records.of[g]; slot++ {
			slot += bytes.IndexByte(c.t.groups[slot:], byte(g))
			list = append(list, slot)
		}
	}
	return list
}

// intN returns a random number below n, which must fit in 32 bits.
func (c *Chooser) intN(n int) int { return int(c.random.Uint64() >> 32 * uint64(n) >> 32) }
