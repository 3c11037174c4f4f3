package lua

// A Table has the values of 1, 2, 3 and so on in a slice, and all others in the order in which they came.
type Table struct {
	list []Value // the last one is not nil

	pairs   []pair
	index   map[Value]int // where each key's pair is; nil while there are few
	deleted int           // how many pairs have no value any more
	first   int           // all pairs before this one have no value

	meta *Table
	// Fixed tables can't be changed, and threads may share them.
	readOnly bool
}

type pair struct{ key, value Value }

const (
	maxUnindexedPairs = 8 // so many are looked through without an index

	tableSize = 144 // bytes that a table takes
	itemSize  = 40  // and each value of the list, with what growing leaves behind
	pairSize  = 160 // and each pair, with its place in the index
)

// NewTable makes a table of the values for 1, 2, 3 and so on, which it keeps.
func NewTable(list ...Value) *Table {
	t := &Table{list: list}
	t.trim()
	return t
}

// position tells which place in the list a key has, from 0.
func position(key Value) (int, bool) {
	f, is := key.(float64)
	if !is {
		return 0, false
	}
	i := int(f)
	return i - 1, float64(i) == f && i > 0
}

// Get gives a key's value, without metatables.
func (t *Table) Get(key Value) Value {
	if i, is := position(key); is && i < len(t.list) {
		return t.list[i]
	}
	if i := t.find(key); i >= 0 {
		return t.pairs[i].value
	}
	return nil
}

func (t *Table) find(key Value) int {
	if t.index != nil {
		if i, is := t.index[key]; is {
			return i
		}
		return -1
	}
	if s, is := key.(string); is {
		for i := range t.pairs {
			if k, is := t.pairs[i].key.(string); is && k == s {
				return i
			}
		}
		return -1
	}
	for i := range t.pairs {
		if t.pairs[i].key == key {
			return i
		}
	}
	return -1
}

// Set changes a key's value, without metatables; nil deletes it. The key is neither nil nor NaN. It returns how many
// bytes the table has grown by, about.
func (t *Table) Set(key, value Value) (grown int) {
	i, inList := position(key)
	switch {
	case inList && i < len(t.list):
		t.list[i] = value
		if value == nil && i == len(t.list)-1 {
			t.trim()
		}
		return 0
	case inList && i == len(t.list) && value != nil:
		t.list = append(t.list, value)
		if len(t.pairs) > t.deleted {
			t.remove(key)
			t.moveToList()
		}
		return itemSize
	}
	at := t.find(key)
	switch {
	case at >= 0:
		if old := t.pairs[at].value; old == nil && value != nil {
			t.deleted--
			t.first = min(t.first, at)
		} else if old != nil && value == nil {
			t.deleted++
		}
		t.pairs[at].value = value
		return 0
	case value == nil:
		return 0
	}
	if len(t.pairs) == cap(t.pairs) && t.deleted > len(t.pairs)/2 {
		t.compact()
	}
	t.pairs = append(t.pairs, pair{key, value})
	if t.index != nil {
		t.index[key] = len(t.pairs) - 1
	} else if len(t.pairs) > maxUnindexedPairs {
		t.reindex()
	}
	return pairSize
}

func (t *Table) remove(key Value) {
	if i := t.find(key); i >= 0 && t.pairs[i].value != nil {
		t.pairs[i].value = nil
		t.deleted++
	}
}

// moveToList moves what follows on the list and was among the pairs, since it came earlier than what was before it.
func (t *Table) moveToList() {
	for len(t.pairs) > t.deleted {
		i := t.find(float64(len(t.list) + 1))
		if i < 0 || t.pairs[i].value == nil {
			return
		}
		t.list = append(t.list, t.pairs[i].value)
		t.pairs[i].value = nil
		t.deleted++
	}
}

// trim drops what has no value from the end of the list.
func (t *Table) trim() {
	n := len(t.list)
	for n > 0 && t.list[n-1] == nil {
		n--
	}
	t.list = t.list[:n]
}

// compact forgets the keys that have no value.
func (t *Table) compact() {
	left := t.pairs[:0]
	for _, p := range t.pairs {
		if p.value != nil {
			left = append(left, p)
		}
	}
	clear(t.pairs[len(left):])
	t.pairs, t.deleted, t.first = left, 0, 0
	if t.index != nil {
		t.reindex()
	}
}

func (t *Table) reindex() {
	t.index = make(map[Value]int, 2*len(t.pairs))
	for i, p := range t.pairs {
		t.index[p.key] = i
	}
}

// Len gives the length as # does.
func (t *Table) Len() int { return len(t.list) }

// A cursor is a place in a table: places of the list come first, then those of the pairs, as -1, -2 and so on.
type cursor int

// places counts the places before one.
func (t *Table) slotsBefore(before cursor) int {
	if before < 0 {
		return len(t.list) + int(-before) - 1
	}
	return int(before)
}

// next gives the first key with a value at or behind a place, and the place behind it. The key is nil at the end.
func (t *Table) next(c cursor) (key, value Value, nextCursor cursor) {
	if c >= 0 {
		for i := int(c); i < len(t.list); i++ {
			if v := t.list[i]; v != nil {
				return number(float64(i + 1)), v, cursor(i + 1)
			}
		}
		c = -1
	}
	i := int(-c) - 1
	if i < t.first {
		i = t.first
	}
	for atFirst := i == t.first; i < len(t.pairs); i++ {
		if p := &t.pairs[i]; p.value != nil {
			if atFirst && !t.readOnly {
				t.first = i
			}
			return p.key, p.value, cursor(-i - 2)
		}
	}
	return nil, nil, cursor(-len(t.pairs) - 1)
}

// after gives the place behind a key. There is none for a key that the table never had.
func (t *Table) after(key Value) (cursor, bool) {
	if key == nil {
		return 0, true
	}
	if i, is := position(key); is && i < len(t.list) {
		return cursor(i + 1), true
	}
	if i := t.find(key); i >= 0 {
		return cursor(-i - 2), true
	}
	_, is := position(key) // it was the list's end until it was deleted
	return -1, is
}

// Each calls f for each key with a value, until f returns false.
func (t *Table) Each(f func(key, value Value) bool) {
	var c cursor
	for {
		k, v, nextCursor := t.next(c)
		if k == nil || !f(k, v) {
			return
		}
		c = nextCursor
	}
}

// next is [Table.next], and counts steps for the places without values that it passes.
func (t *Thread) next(table *Table, at cursor) (key, value Value, nextCursor cursor) {
	key, value, nextCursor = table.next(at)
	if passed := table.slotsBefore(nextCursor) - table.slotsBefore(at); passed >= longString {
		t.Spend(passed / longString)
	}
	return key, value, nextCursor
}

// Each is [Table.Each], and counts steps for the places without values that it passes.
func (t *Thread) Each(table *Table, f func(key, value Value) bool) {
	t.Spend((len(table.list) + len(table.pairs)) / longString)
	table.Each(f)
}

// fix makes a table and all that it leads to unchangeable.
func (t *Table) freeze() {
	if t == nil || t.readOnly {
		return
	}
	t.readOnly = true
	t.meta.freeze()
	t.Each(func(_, v Value) bool {
		if inner, is := v.(*Table); is {
			inner.freeze()
		}
		return true
	})
}
