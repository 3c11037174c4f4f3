package collection_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/test/testutil"
)

func openStream(t testing.TB, value []byte) *collection.Stream {
	t.Helper()
	s, err := collection.OpenStream(value)
	testutil.OK(t, err)
	return s
}

func idOf(n int) collection.ID { return collection.ID{MS: uint64(n / 3), Seq: uint64(n % 3)} }

// TestStream checks that a stream matches a slice of entry numbers after the same random additions, deletions and
// trims.
func TestStream(t *testing.T) {
	for seed := range uint64(8) {
		r := rand.New(rand.NewPCG(seed, 5))
		var model []int
		var value []byte
		last, added := 0, 0
		for range 200 {
			s := openStream(t, value)
			before := slices.Clone(value)
			switch r.IntN(4) {
			default:
				last += 1 + r.IntN(3)
				added++
				s.Add(idOf(last), [][]byte{fmt.Append(nil, last), make([]byte, r.IntN(200))})
				model = append(model, last)
			case 0:
				var ids []collection.ID
				for range r.IntN(5) {
					ids = append(ids, idOf(1+r.IntN(last+1)))
				}
				gone := func(n int) bool { return slices.Contains(ids, idOf(n)) }
				want := len(model)
				model = slices.DeleteFunc(model, gone)
				if n := s.Delete(ids); n != want-len(model) {
					t.Fatalf("seed %d: Delete removed %d entries, want %d", seed, n, want-len(model))
				}
			case 1:
				n := r.IntN(min(len(model), 3) + 1)
				s.Trim(int64(n))
				model = model[n:]
			}
			if !bytes.Equal(value, before) {
				t.Fatalf("seed %d: the original encoded value was modified", seed)
			}
			value = s.Value()
			s = openStream(t, value)
			if s.Len() != len(model) || s.Added != uint64(added) || s.Last != idOf(last) {
				t.Fatalf("seed %d: got length %d, added %d, last ID %v; want %d, %d, %v", seed, s.Len(), s.Added,
					s.Last, len(model), added, idOf(last))
			}
			checkRanges(t, s, model, r)
		}
	}
}

func checkRanges(t *testing.T, s *collection.Stream, model []int, r *rand.Rand) {
	t.Helper()
	from, to, limit, backwards := r.IntN(200), r.IntN(300), r.IntN(8), r.IntN(2) == 0
	var want []string
	for _, n := range model {
		if n >= from && n <= to {
			want = append(want, fmt.Sprintf("%v %d", idOf(n), n))
		}
	}
	if backwards {
		slices.Reverse(want)
	}
	if limit > 0 {
		want = want[:min(len(want), limit)]
	}
	var got []string
	for _, e := range s.Range(idOf(from), idOf(to), int64(limit), backwards) {
		for text := range e.Texts() {
			got = append(got, fmt.Sprintf("%v %s", e.ID, text))
			break
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("Range(%d, %d, limit %d, backwards %v): got %v, want %v", from, to, limit, backwards, got, want)
	}
}

// TestPending checks that a consumer group's pending entries match a Go map after the same random changes.
func TestPending(t *testing.T) {
	for seed := range uint64(8) {
		r := rand.New(rand.NewPCG(seed, 6))
		model := make(map[collection.ID]string)
		s := new(collection.Stream)
		s.AddGroup(&collection.Group{Name: []byte("g"), Read: collection.Unknown})
		for range 40 {
			g := s.Group([]byte("g"))
			for range r.IntN(20) {
				id, name := idOf(r.IntN(60)), fmt.Sprint("consumer", r.IntN(5))
				p := g.Find(id)
				if (p != nil) != (model[id] != "") || p != nil && string(p.Consumer.Name) != model[id] {
					t.Fatalf("seed %d: Find(%v): got %v, want consumer %q", seed, id, p, model[id])
				} else if p != nil && r.IntN(2) == 0 {
					p.Consumer = nil
					delete(model, id)
					continue
				}
				c, _ := g.Consumer([]byte(name), true)
				g.Add(id, c).Consumer = c
				model[id] = name
			}
			if r.IntN(4) == 0 && len(g.Consumers) > 0 {
				c := g.Consumers[r.IntN(len(g.Consumers))]
				n := len(model)
				for id, name := range model {
					if name == string(c.Name) {
						delete(model, id)
					}
				}
				if got := g.DeleteConsumer(c); got != n-len(model) {
					t.Fatalf("seed %d: DeleteConsumer removed %d pending entries, want %d", seed, got, n-len(model))
				}
			}
			s = openStream(t, s.Value())
			all := s.Group([]byte("g")).Pending()
			if len(all) != len(model) || !slices.IsSortedFunc(all, func(a, b collection.Pending) int {
				return a.ID.Compare(b.ID)
			}) {
				t.Fatalf("seed %d: got pending entries %v, want %v", seed, all, model)
			}
		}
	}
}

// FuzzOpenStream checks that any value that OpenStream accepts can be used without a panic, and survives an
// encode-decode round trip.
func FuzzOpenStream(f *testing.F) {
	s := new(collection.Stream)
	s.Add(collection.ID{MS: 1}, [][]byte{[]byte("a"), []byte("b")})
	s.Add(collection.ID{MS: 2}, [][]byte{[]byte("a"), []byte("b")})
	f.Add(s.Value())
	g := &collection.Group{Name: []byte("g")}
	s.AddGroup(g)
	c, _ := g.Consumer([]byte("c"), true)
	g.Add(collection.ID{MS: 1}, c)
	f.Add(s.Value())
	f.Add([]byte{1, 0, 0, 0, 0, 0, 0, 1, 'g', 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1})
	f.Fuzz(func(t *testing.T, value []byte) {
		s, err := collection.OpenStream(value)
		if err != nil {
			return
		}
		if n := len(s.Range(collection.ID{}, collection.MaxID, 0, false)); n != s.Len() {
			t.Fatalf("Range returned %d entries, want %d", n, s.Len())
		}
		again := openStream(t, s.Value())
		if !bytes.Equal(again.Value(), s.Value()) {
			t.Fatalf("round trip changed %x to %x", s.Value(), again.Value())
		}
		for _, g := range s.Groups {
			s.Lag(g)
			s.Deliver(g, s.Top())
			for i := range g.Pending() {
				g.Find(g.Pending()[i].ID).Consumer = nil
				break
			}
		}
		s.Delete([]collection.ID{s.First()})
		s.Trim(int64(s.Len()))
		openStream(t, s.Value())
	})
}
