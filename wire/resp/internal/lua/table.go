package lua

// A Table is a Lua table. It stores the values for the keys 1, 2, 3, ... in a slice (the array part), and all other
// entries in insertion order (the hash part).
type Table struct {
	list []Value // list holds the values for the keys 1, 2, 3, ... Its final element is never nil.

	pairs   []pair
	index   map[Value]int // maps a key to its index in pairs; nil for small tables
	deleted int           // number of pairs whose value is nil
	// first is where iteration over the slice pairs starts. All elements before that index have been deleted.
	first int

	meta *Table
	// readOnly is true if the table cannot be modified. Concurrent runs may share a read-only table.
	readOnly bool
	traced   uint32 // number of the latest memory trace that has visited the table
}

type pair struct{ key, value Value }

const (
	maxUnindexedPairs = 8 // up to this many pairs are searched linearly, without an index

	tableSize = 144 // bytes of memory charged for an empty table
	itemSize  = 40  // bytes of memory charged per array element, including garbage left by growth
	pairSize  = 160 // bytes of memory charged per key-value pair of a table, including its index entry
)

// NewTable returns a table that holds list under the keys 1, 2, 3, ... The table takes ownership of the slice.
func NewTable(list ...Value) *Table {
	t := &Table{list: list}
	t.trim()
	return t
}

// size returns the approximate bytes of memory that t uses, including its numbers but no other values. It leaves room
// for the array part to grow, which briefly needs both the old and the new array.
func (t *Table) size() int {
	const slotSize, indexEntrySize = 2 * (valueSize + 8), 96
	list := itemSize*len(t.list) + valueSize*(cap(t.list)-len(t.list))
	return tableSize + list + slotSize*cap(t.pairs) + indexEntrySize*len(t.index)
}

// position returns the 0-based array index for key, and reports whether key is a positive integer.
func position(key Value) (int, bool) {
	f, is := key.(float64)
	if !is {
		return 0, false
	}
	i := int(f)
	return i - 1, float64(i) == f && i > 0
}

// Get returns the value stored under key, or nil. It ignores metatables.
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

// Set stores value under key, ignoring metatables. A nil value deletes the key. The key must not be nil or NaN. Set
// returns the approximate number of bytes by which the table grew.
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

// moveToList moves the entry with the key len(t.list)+1 from t.pairs to the end of t.list, and repeats until there is
// no such entry. Such entries exist when integer keys were inserted out of order.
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

// trim removes trailing nil values from the array part.
func (t *Table) trim() {
	n := len(t.list)
	for n > 0 && t.list[n-1] == nil {
		n--
	}
	t.list = t.list[:n]
}

// compact removes deleted entries from the hash part.
func (t *Table) compact() {
	left := t.pairs[:0]
	for _, p := range t.pairs {
		if p.value != nil {
			left = append(left, p)
		}
	}
	clear(t.pairs[len(left):])
	t.pairs = left
	t.deleted = 0
	t.first = 0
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

// Len returns the length of the table, as Lua's # operator does.
func (t *Table) Len() int { return len(t.list) }

// A cursor is an iteration position in a Table. The values 0, 1, 2, ... are positions in the array part, which is
// visited first. The values -1, -2, ... are positions in the hash part.
type cursor int

// slotsBefore returns how many elements of t.list and t.pairs precede the given cursor, including deleted ones.
func (t *Table) slotsBefore(before cursor) int {
	if before < 0 {
		return len(t.list) + int(-before) - 1
	}
	return int(before)
}

// next returns the first entry at or after cursor c, and the cursor that follows the entry. At the end of the table,
// key is nil.
func (t *Table) next(c cursor) (key, value Value, nextCursor cursor) {
	if c >= 0 {
		for i := int(c); i < len(t.list); i++ {
			if v := t.list[i]; v != nil {
				return number(float64(i + 1)), v, cursor(i + 1)
			}
		}
		c = -1
	}
	i := max(int(-c)-1, t.first)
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

// after returns the position at which an iteration continues after key. A nil key starts the iteration. The boolean
// result is false if key is not a valid key to continue from, because it is not in the table.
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
	// Lua allows deleting the current key during an iteration. If that key was the final array element, the array has
	// shrunk and the key is no longer found. So accept any missing positive integer key, and continue with the entries
	// outside the array.
	_, is := position(key)
	return -1, is
}

// Each calls f for each entry of the table, until f returns false.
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

// next is like [Table.next], but also counts the skipped empty slots against the program's step limit.
func (t *Thread) next(table *Table, at cursor) (key, value Value, nextCursor cursor) {
	key, value, nextCursor = table.next(at)
	if passed := table.slotsBefore(nextCursor) - table.slotsBefore(at); passed >= longString {
		t.Spend(passed / longString)
	}
	return key, value, nextCursor
}

// Each calls f for each entry of table, as [Table.Each] does. It also charges the iteration to the program's step
// limit, in proportion to the table's size.
func (t *Thread) Each(table *Table, f func(key, value Value) bool) {
	t.Spend((len(table.list) + len(table.pairs)) / longString)
	table.Each(f)
}

// freeze makes t read-only, and recursively its metatable and all tables that it holds as values.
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
