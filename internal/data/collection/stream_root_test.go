package collection

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distcache/distcache/wire"
)

func testID(n int) ID { return ID{MS: 1_700_000_000_000 + uint64(n/3), Seq: uint64(n % 3)} }

// changeStream makes one random change to s, and returns a description of what it has read. The same seed and the same
// logical contents give the same change and the same description.
func changeStream(s *Stream, seed uint64, growing bool) string {
	r := rand.New(rand.NewPCG(seed, 8))
	name := []byte{'g' + byte(r.IntN(2))}
	if s.Group(name) == nil {
		s.AddGroup(&Group{Name: name})
	}
	g := s.Group(name)
	c, _ := g.Consumer([]byte{'a' + byte(r.IntN(3))}, true)
	ids := make([]ID, 1+r.IntN(150))
	for i := range ids {
		ids[i] = testID(max(0, int(s.Added)+2-r.IntN(600)))
	}
	switch n := r.IntN(8); {
	case n < 2 && growing:
		for range len(ids) {
			if id := testID(int(s.Added%1e6) + 1); id.Compare(s.Last) > 0 {
				s.Add(id, [][]byte{[]byte("f"), make([]byte, []int{r.IntN(60), 3000}[r.IntN(100)/99])})
			}
		}
	case n < 5 && growing:
		g.Prefetch(ids[:len(ids)/2])
		for _, id := range ids {
			*g.Add(id, c) = Pending{ID: id, Consumer: c, Delivered: int64(seed), Times: int64(r.IntN(200))}
		}
	case n < 2:
		s.Trim(int64(r.IntN(s.Len() + 1)))
	case n < 4:
		return fmt.Sprint(g.DeleteConsumer(c))
	case n < 5:
		s.DeleteGroup(g)
		return ""
	case n < 6:
		s.Delete(append(ids[:len(ids)/8], s.First(), s.Top()))
	default:
		for _, id := range ids {
			if p := g.Find(id); p != nil {
				p.Consumer = nil
			}
		}
	}
	text := fmt.Sprint(s.Len(), s.Size(), s.First(), s.Top(), s.Before(ids[0]), g.PendingLen(), g.PendingCounts()[c],
		s.Range(testID(r.IntN(2000)), ids[0], int64(r.IntN(5)), true), s.Find(ids[:1]))
	if g.PendingLen() > 0 {
		text += fmt.Sprint(g.PendingBounds())
	}
	b := []byte(text)
	for p := range g.PendingFrom(ids[0], []*Consumer{nil, c}[r.IntN(2)], 3) {
		b = append(appendID(b, p.ID), p.Consumer.Name[:min(1, len(p.Consumer.Name))]...)
	}
	return string(b)
}

// TestPagedStreamAgainstFlat makes the same random changes to a stream that always stays flat and to a stream that is
// converted between the flat and the paged form. It checks that they agree, and that no page leaks.
func TestPagedStreamAgainstFlat(t *testing.T) {
	m := newMemoryPages()
	var flat, value []byte
	conversions := 0
	for step := range uint64(200) {
		model, s, growing := mustOpenStream(flat, nil), mustOpenStream(value, m), step%100 < 60
		if changeStream(s, step, growing) != changeStream(model, step, growing) {
			t.Fatalf("step %d: the paged stream was read differently", step)
		}
		if flat, value = model.Encode(), s.Encode(); !IsRoot(value) {
			if clear(m.pages); len(value) > MaxFlatSize {
				value = Spread(wire.TypeStream, value, m)
			}
		}
		if IsRoot(value) != s.IsPaged() {
			conversions++
		}
		if IsRoot(value) {
			m.check(t, streamTrees(value, m)...)
		}
		if !bytes.Equal(Flat(wire.TypeStream, value, m, len(flat)), flat) {
			t.Fatalf("step %d: the flat encodings differ", step)
		}
	}
	if conversions < 4 {
		t.Errorf("the stream changed its form %d times, want at least 4", conversions)
	}
}

// pagedStreamOf returns the root of a stream with n entries, all of which are pending in the group "g". The consumer
// "b" has every thousandth entry, and the consumer "a" has the others.
func pagedStreamOf(n int, m *memoryPages) []byte {
	s, g := new(Stream), &Group{Name: []byte("g")}
	a, _ := g.Consumer([]byte("a"), true)
	b, _ := g.Consumer([]byte("b"), true)
	for i := 1; i <= n; i++ {
		s.Add(testID(i), [][]byte{[]byte("f"), []byte("v")})
		if i%1000 == 1 {
			g.Add(testID(i), b)
		} else {
			g.Add(testID(i), a)
		}
	}
	s.AddGroup(g)
	return Spread(wire.TypeStream, s.Value(), m)
}

// TestPagedStreamCost checks that each operation on a stream with 50,000 entries and as many pending entries reads and
// writes only a few of the stream's pages.
func TestPagedStreamCost(t *testing.T) {
	const n = 50_000
	m := newMemoryPages()
	root, middle := pagedStreamOf(n, m), testID(n/2)
	if len(m.pages) < 500 {
		t.Fatalf("the stream has only %d pages", len(m.pages))
	}
	for name, op := range map[string]func(s *Stream, g *Group){
		"add":    func(s *Stream, _ *Group) { s.Add(s.Last.Next(), [][]byte{nil, nil}) },
		"trim":   func(s *Stream, _ *Group) { s.Trim(100) },
		"delete": func(s *Stream, _ *Group) { s.Delete([]ID{middle}) },
		"range":  func(s *Stream, _ *Group) { s.Range(ID{}, middle, 10, true) },
		"ack":    func(_ *Stream, g *Group) { g.Find(middle).Consumer = nil },
		"claim":  func(_ *Stream, g *Group) { g.Find(middle.Next()).Consumer = g.Consumers[1] },
		"summary": func(_ *Stream, g *Group) {
			g.PendingBounds()
			g.PendingCounts()
		},
		"history": func(_ *Stream, g *Group) {
			for range g.PendingFrom(middle.Next().Next().Next(), g.Consumers[1], 1) {
				break
			}
		},
	} {
		m.gets, m.written = 0, 0
		s := mustOpenStream(root, m)
		op(s, s.Groups[0])
		if root = s.Encode(); m.gets > 30 || m.written > 10*pageSize {
			t.Errorf("%s: read %d pages and wrote %d bytes", name, m.gets, m.written)
		}
	}
}

// TestStreamOfConsumersStaysFlat checks that a stream is not converted if its groups and consumers make it large.
func TestStreamOfConsumersStaysFlat(t *testing.T) {
	s, m := new(Stream), newMemoryPages()
	s.AddGroup(&Group{Name: make([]byte, 2*MaxFlatSize)})
	if IsRoot(Spread(wire.TypeStream, s.Value(), m)) || len(m.pages) > 0 {
		t.Error("a stream without entries got pages")
	}
}

// FuzzPagedStream overwrites bytes of the root or of one page of a paged stream. Every operation must then either
// succeed or end with a Failure, and a flat encoding must be valid.
func FuzzPagedStream(f *testing.F) {
	original := newMemoryPages()
	root := pagedStreamOf(600, original)
	if !IsRoot(root) {
		f.Fatal("the stream is not paged")
	}
	secrets := slices.SortedFunc(maps.Keys(original.pages), func(a, b Secret) int { return bytes.Compare(a[:], b[:]) })
	r := rand.New(rand.NewPCG(1, 9))
	for range 30 {
		f.Add(uint8(r.IntN(2)*r.IntN(256)), uint16(r.Uint32()), []byte{byte(r.IntN(8))}, uint8(r.Uint32()))
	}
	f.Fuzz(func(t *testing.T, page uint8, at uint16, patch []byte, seed uint8) {
		m := &memoryPages{pages: maps.Clone(original.pages), puts: original.puts}
		value := bytes.Clone(root)
		target := value
		if page > 0 {
			secret := secrets[int(page)%len(secrets)]
			target = bytes.Clone(m.pages[secret])
			m.pages[secret] = target
		}
		copy(target[int(at)%len(target):], patch)
		for step := range uint64(4) {
			var err error
			func() {
				defer Catch(&err)
				if _, err := OpenStream(flattenStream(value, m, MaxSize)); err != nil {
					t.Fatal("the flat encoding is invalid")
				}
			}()
			func() {
				defer Catch(&err)
				s := mustOpenStream(value, m)
				changeStream(s, uint64(seed)*4+step, step%2 == 0)
				value = s.Encode()
			}()
		}
	})
}
