package collection

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distcache/distcache/wire"
)

// memoryPages implements Pages with a map, and counts its use. Secrets are consecutive numbers.
type memoryPages struct {
	pages               map[Secret][]byte
	puts, gets, written int
	requests            int // calls of Get
}

func newMemoryPages() *memoryPages { return &memoryPages{pages: make(map[Secret][]byte)} }

func (m *memoryPages) Get(secrets []Secret) (pages [][]byte) {
	m.requests++
	for _, s := range secrets {
		if m.gets++; m.pages[s] == nil {
			panic(Failure{ErrMissingPage})
		}
		pages = append(pages, m.pages[s])
	}
	return pages
}

func (m *memoryPages) Put(page []byte) (s Secret) {
	m.puts, m.written = m.puts+1, m.written+len(page)
	binary.BigEndian.PutUint64(s[:], uint64(m.puts))
	m.pages[s] = page
	return s
}

func (m *memoryPages) Drop(s Secret) {
	if m.pages[s] == nil {
		panic(Failure{ErrMissingPage})
	}
	delete(m.pages, s)
}

// check fails the test unless the stored pages are exactly the pages that are reachable from trees.
func (m *memoryPages) check(t testing.TB, trees ...*tree) {
	t.Helper()
	seen := make(map[Secret]bool)
	for _, tr := range trees {
		tr.eachPage(tr.top, tr.height, func(s Secret) {
			if seen[s] || m.pages[s] == nil {
				t.Fatal("a page is missing or has two references")
			}
			seen[s] = true
		})
	}
	if len(seen) != len(m.pages) {
		t.Fatalf("%d pages are stored, but %d are reachable", len(m.pages), len(seen))
	}
}

var pagedKinds = []wire.Type{wire.TypeHash, wire.TypeSet, wire.TypeSortedSet, wire.TypeList}

func sameElement(a, b Element) bool { return Compare(a, b) == 0 && bytes.Equal(a.Value, b.Value) }

// randomElement returns an element whose key is short, has a long prefix in common with other keys, or exceeds a page.
func randomElement(r *rand.Rand, kind wire.Type) Element {
	n := r.IntN(3000)
	e := Element{Key: fmt.Appendf(nil, "%0*d", []int{1, 30, 60, 150, 150, 400, 400, 2500}[n%8], n)}
	switch kind {
	case wire.TypeHash:
		e.Value = make([]byte, r.IntN(40))
	case wire.TypeSortedSet:
		e.Score = float64(r.IntN(4))
	}
	return e
}

// TestPagedAgainstModel makes the same random changes to a paged collection and to a slice.
func TestPagedAgainstModel(t *testing.T) {
	for _, kind := range pagedKinds {
		r, m := rand.New(rand.NewPCG(1, uint64(kind))), newMemoryPages()
		var value []byte
		var model []Element
		tallest := 0
		for step := range 60 {
			c := mustOpen(kind, value, m)
			if got := c.Slice(0, c.Len()); kind == wire.TypeHash || kind == wire.TypeSet {
				model = got // The previous step has compared the contents. Adopt the order.
			}
			value, model = changeRandomly(r, &c, model)
			if !IsRoot(value) {
				if clear(m.pages); len(value) > MaxFlatSize {
					value = Spread(kind, value, m)
				}
			}
			if c = mustOpen(kind, value, m); c.paged != nil {
				m.check(t, c.paged.trees()...)
				tallest = max(tallest, c.paged.main.height)
				checkReads(t, r, &c)
			}
			flat := mustOpen(kind, Flat(kind, value, m, MaxSize), nil)
			got := flat.Slice(0, flat.Len())
			if kind != wire.TypeList {
				slices.SortFunc(model, Compare)
			}
			if kind == wire.TypeHash || kind == wire.TypeSet {
				slices.SortFunc(got, Compare)
			}
			if !slices.EqualFunc(got, model, sameElement) {
				t.Fatalf("type %v, step %d: %d elements differ from the model's %d", kind, step, len(got), len(model))
			}
		}
		if tallest < 2 {
			t.Errorf("type %v: the tree only reached height %d", kind, tallest)
		}
	}
}

// changeRandomly makes one change to c and to model, which holds the same elements in the same order.
func changeRandomly(r *rand.Rand, c *Collection, model []Element) ([]byte, []Element) {
	i := r.IntN(c.n + 1)
	j := min(c.n, i+r.IntN(1<<r.IntN(10)))
	others := make([]Element, r.IntN(1<<r.IntN(10)))
	keys := make([][]byte, len(others))
	for k := range others {
		others[k] = randomElement(r, c.kind)
		keys[k] = others[k].Key
	}
	switch op := r.IntN(30); {
	case op == 0:
		return c.Keep(i, j), model[i:j]
	case op < 4:
		return c.Replace(i, j), slices.Delete(model, i, j)
	case op < 7:
		drop := func(e Element) bool { return len(e.Key)%5 == i%5 && e.Key[len(e.Key)-1]%4 == 0 }
		return c.Without(func(_ int, e Element) bool { return drop(e) }), slices.DeleteFunc(model, drop)
	case c.kind == wire.TypeList:
		i = []int{0, i, c.n}[op%3]
		j = min(c.n, i+op%2)
		return c.Replace(i, j, others...), slices.Replace(model, i, j, others...)
	}
	slots := c.Slots(keys)
	last := make(map[string]int)
	for k, slot := range slots.Each {
		slot.Element, slot.Has, last[string(keys[k])] = others[k], r.IntN(5) > 0, k+1
	}
	model = slices.DeleteFunc(model, func(e Element) bool { return last[string(e.Key)] > 0 })
	for k, slot := range slots.Each {
		if slot.Has && last[string(keys[k])] == k+1 {
			model = append(model, others[k])
		}
	}
	return slots.Value(), model
}

// checkReads checks that all ways to read the paged collection c agree with each other.
func checkReads(t *testing.T, r *rand.Rand, c *Collection) {
	all, i := c.Slice(0, c.n), r.IntN(c.n)
	j := i + r.IntN(c.n-i+1)
	if !slices.EqualFunc(c.Slice(i, j), all[i:j], sameElement) {
		t.Fatalf("Slice(%d, %d) is wrong", i, j)
	}
	next := i
	for k, element := range c.paged.main.backFrom(i) {
		if k != next || !sameElement(c.paged.decode(element), all[k]) {
			t.Fatalf("backFrom(%d) is wrong at %d", i, k)
		}
		next--
	}
	for k, e := range c.Range(i, c.Len()) {
		if next++; k != i+next || !sameElement(e, all[k]) {
			t.Fatalf("Range from %d is wrong at %d", i, k)
		}
	}
	if i+next != c.n-1 {
		t.Fatalf("an iteration from %d ended early", i)
	}
	if c.kind == wire.TypeList {
		return
	}
	if _, at, found := c.Find(all[i].Key); !found || at != i {
		t.Fatalf("Find returned %d, %v, want %d", at, found, i)
	}
	if c.kind == wire.TypeSortedSet {
		if at := c.Search(func(e Element) bool { return Compare(e, all[i]) < 0 }); at != i {
			t.Fatalf("Search returned %d, want %d", at, i)
		}
	}
	seen := 0
	for cursor, first := uint64(0), true; first || cursor != 0; first = false {
		var some []Element
		some, cursor = c.Scan(cursor, 100, MaxSize)
		seen += len(some)
	}
	if seen != c.n {
		t.Fatalf("a scan returned %d of %d elements", seen, c.n)
	}
}

func numbered(kind wire.Type, n int) []byte {
	elements := make([]Element, n)
	for i := range elements {
		elements[i].Key = fmt.Appendf(nil, "a-long-common-prefix-%08d", i)
	}
	return Make(kind, elements)
}

func TestOneChangeTouchesFewPages(t *testing.T) {
	for _, kind := range pagedKinds {
		m := newMemoryPages()
		c := mustOpen(kind, Spread(kind, numbered(kind, 20000), m), m)
		m.gets, m.written = 0, 0
		if c.Replace(12345, 12346); m.gets > 30 || m.written > 8*pageSize {
			t.Errorf("type %v: one deletion read %d pages and wrote %d bytes", kind, m.gets, m.written)
		}
	}
}

func TestPushDoesNotRewriteLargeNeighbor(t *testing.T) {
	m, large := newMemoryPages(), Element{Key: make([]byte, 1<<20)}
	root := Spread(wire.TypeList, Make(wire.TypeList, []Element{large}), m)
	m.written = 0
	for _, at := range []int{1, 0, 2, 1} {
		c := mustOpen(wire.TypeList, root, m)
		root = c.Replace(at, at, Element{Key: []byte("x")})
	}
	if m.written > pageSize {
		t.Errorf("four small insertions wrote %d bytes", m.written)
	}
}

func TestFlattenStoredPages(t *testing.T) {
	const kind, number = wire.TypeSortedSet, 7
	m, flat, stored := newMemoryPages(), numbered(kind, 5000), make(map[string][]byte)
	root := Spread(kind, flat, m)
	for s, page := range m.pages {
		stored[s.Key(number)] = s.Seal(page)
	}
	read := func(keys []string) (values [][]byte, _ error) {
		for _, key := range keys {
			values = append(values, stored[key])
		}
		return values, nil
	}
	if got, err := Flatten(kind, root, number, len(flat), read); err != nil || !bytes.Equal(got, flat) {
		t.Errorf("Flatten returned %d bytes and %v, want %d bytes", len(got), err, len(flat))
	}
	if keys, err := PageKeys(kind, root, number, read); err != nil || len(keys) != len(stored) {
		t.Errorf("PageKeys returned %d keys and %v, want %d keys", len(keys), err, len(stored))
	}
	if _, err := Flatten(kind, root, number, len(flat)-1, read); err != ErrTooLarge {
		t.Errorf("above the limit: %v", err)
	}
	if _, err := Flatten(kind, root, number+1, len(flat), read); err != ErrMissingPage {
		t.Errorf("with another tree number: %v", err)
	}
	for _, value := range stored {
		value[0]++
	}
	if _, err := Flatten(kind, root, number, len(flat), read); err != ErrCorrupt {
		t.Errorf("with modified pages: %v", err)
	}
}

// FuzzPaged replaces the root and one page of a valid collection. Operations may then fail, but only with a Failure.
func FuzzPaged(f *testing.F) {
	var originals []*memoryPages
	for i, kind := range pagedKinds {
		m := newMemoryPages()
		root := Spread(kind, numbered(kind, 6000), m)
		originals = append(originals, m)
		for _, n := range []int{1, 2, m.puts} {
			page := m.pages[Secret{6: byte(n >> 8), 7: byte(n)}]
			f.Add(uint8(i), root, uint16(n), page, uint16(0))
			f.Add(uint8(i), root, uint16(1), page[:len(page)-1], uint16(3))
			f.Add(uint8(i), root[:len(root)-1], uint16(n), page, uint16(5999))
		}
	}
	f.Fuzz(func(t *testing.T, k uint8, root []byte, n uint16, page []byte, at uint16) {
		kind, original := pagedKinds[k%4], originals[k%4]
		key := fmt.Appendf(nil, "a-long-common-prefix-%08d", at)
		for _, op := range []func(c *Collection, i int){
			func(c *Collection, i int) { c.Slice(i, min(c.n, i+200)); c.Find(key) },
			func(c *Collection, i int) { c.Search(func(e Element) bool { return bytes.Compare(e.Key, key) < 0 }) },
			func(c *Collection, i int) { c.Keep(i, min(c.n, i+200)) },
			func(c *Collection, i int) { c.Replace(i, min(c.n, i+9)) },
			func(c *Collection, i int) {
				if kind != wire.TypeList {
					c.Scan(uint64(at)<<32, 10, MaxSize)
					s := c.Slots([][]byte{key, page})
					s.Each[0].Has, s.Each[1].Has = false, true
					s.Value()
				}
			},
		} {
			m := &memoryPages{pages: map[Secret][]byte{}, puts: original.puts}
			maps.Copy(m.pages, original.pages)
			m.pages[Secret{6: byte(n >> 8), 7: byte(n)}] = page
			if c, err := OpenPaged(kind, root, m); err == nil && c.n > 0 {
				func() {
					defer Catch(&err)
					op(&c, int(at)%c.n)
				}()
			}
		}
	})
}

// TestGrowthAtOneEndFillsPages checks that a tree that only grows at one end has full pages, and that an insertion
// rewrites only one path.
func TestGrowthAtOneEndFillsPages(t *testing.T) {
	const n = 3000
	for _, front := range []bool{false, true} {
		m := newMemoryPages()
		tr := newForest(wire.TypeList, nil, m).main
		for i := range n {
			at, before := i, m.puts
			if front {
				at = 0
			}
			tr.splice(treeEdit{at, at, [][]byte{appendText(nil, fmt.Appendf(nil, "%099d", i))}})
			if m.puts-before > 2*tr.height {
				t.Fatalf("front %t: insertion %d wrote %d pages", front, i, m.puts-before)
			}
		}
		m.check(t, tr)
		if fill := 100 * tr.size() / (len(m.pages) * pageSize); fill < 90 || tr.height < 2 {
			t.Errorf("front %t: the pages are %d%% full, at height %d", front, fill, tr.height)
		}
		for i, element := range tr.all() {
			if front {
				i = n - 1 - i
			}
			if string(element[1:]) != fmt.Sprintf("%099d", i) {
				t.Fatalf("front %t: element %d is misplaced", front, i)
			}
		}
	}
}

// BenchmarkOneChange measures the CPU time of one change to a collection of a million elements, without a store.
func BenchmarkOneChange(b *testing.B) {
	const n = 1_000_000
	for _, kind := range pagedKinds {
		m := newMemoryPages()
		root := Spread(kind, numbered(kind, n), m)
		b.Run(fmt.Sprint(kind), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				c, key := mustOpen(kind, root, m), fmt.Appendf(nil, "a-long-common-prefix-%08d", rand.IntN(n))
				if kind == wire.TypeList {
					root = c.Replace(c.n, c.n, Element{Key: key})
					continue
				}
				s := c.Slots([][]byte{key})
				s.Each[0].Has, s.Each[0].Score = kind != wire.TypeSet || !s.Each[0].Has, rand.Float64()
				s.Each[0].Value = fmt.Append(nil, m.puts)
				root = s.Value()
			}
		})
	}
}
