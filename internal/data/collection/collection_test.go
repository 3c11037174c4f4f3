package collection_test

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

func open(t testing.TB, kind wire.Type, value []byte) *collection.Collection {
	t.Helper()
	c, err := collection.Open(kind, value)
	testutil.OK(t, err)
	if value != nil && c.Len() == 0 {
		t.Fatal("empty collection has a non-nil encoding, want nil")
	}
	return &c
}

// randomKeys returns n random keys, which may include duplicates, an empty key and long keys.
func randomKeys(r *rand.Rand, n int) [][]byte {
	all := make([][]byte, n)
	for i := range all {
		all[i] = []byte(fmt.Sprint(r.IntN(60)))
		if r.IntN(8) == 0 {
			all[i] = bytes.Repeat(all[i][:1], 120+r.IntN(20))
		}
	}
	all[0] = all[0][:r.IntN(2)]
	return all
}

// TestKeyed checks that hashes, sets and sorted sets match a Go map after the same random changes.
func TestKeyed(t *testing.T) {
	for _, kind := range []wire.Type{wire.TypeHash, wire.TypeSet, wire.TypeSortedSet} {
		for seed := range uint64(8) {
			r := rand.New(rand.NewPCG(seed, uint64(kind)))
			model := make(map[string]collection.Element)
			var value []byte
			for range 60 {
				c := open(t, kind, value)
				before := slices.Clone(value)
				slots := c.Slots(randomKeys(r, 1+r.IntN(40)))
				for _, s := range slots.Each {
					old, has := model[string(s.Key)]
					if has != s.Has || has && (old.Score != s.Score || !bytes.Equal(old.Value, s.Value)) {
						t.Fatalf("seed %d: slot %q: got %v, %v; want %v, %v", seed, s.Key, s.Has, s.Element,
							has, old)
					}
					if s.Has = r.IntN(3) > 0; !s.Has {
						delete(model, string(s.Key))
						continue
					}
					switch kind {
					case wire.TypeHash:
						s.Value = []byte(fmt.Sprint(r.IntN(1000)))
					case wire.TypeSortedSet:
						s.Score = float64(r.IntN(9)-4) / 2
					}
					model[string(s.Key)] = s.Element
				}
				after := slots.Value()
				if !bytes.Equal(before, value) {
					t.Fatal("the original encoded value was modified")
				}
				value = after
				checkMatchesModel(t, open(t, kind, value), model)
				if all := open(t, kind, value); kind == wire.TypeSortedSet &&
					!slices.IsSortedFunc(all.Slice(0, all.Len()), collection.Compare) {
					t.Fatalf("seed %d: sorted set is out of order", seed)
				}
			}
		}
	}
}

// checkMatchesModel fails the test unless c contains exactly the elements in model.
func checkMatchesModel(t *testing.T, c *collection.Collection, model map[string]collection.Element) {
	t.Helper()
	all := c.Slice(0, c.Len())
	if len(all) != len(model) || c.Len() != len(model) {
		t.Fatalf("Slice returned %d elements and Len returned %d, want %d", len(all), c.Len(), len(model))
	}
	for i, e := range all {
		want, has := model[string(e.Key)]
		if !has || e.Score != want.Score || !bytes.Equal(e.Value, want.Value) {
			t.Fatalf("element %q: got %v, want %v (in model: %v)", e.Key, e, want, has)
		}
		if found, at, ok := c.Find(e.Key); !ok || at != i || found.Score != e.Score {
			t.Fatalf("Find(%q): got index %d, want %d", e.Key, at, i)
		}
	}
}

// TestList checks that a list matches a Go slice after the same random changes.
func TestList(t *testing.T) {
	for seed := range uint64(8) {
		r := rand.New(rand.NewPCG(seed, 1))
		var model [][]byte
		var value []byte
		for range 100 {
			c := open(t, wire.TypeList, value)
			i := r.IntN(len(model) + 1)
			j := i + r.IntN(len(model)-i+1)
			if r.IntN(4) == 0 {
				gone := randomKeys(r, 20)
				drop := func(key []byte) bool {
					return slices.ContainsFunc(gone, func(k []byte) bool { return bytes.Equal(k, key) })
				}
				value = c.Without(func(_ int, e collection.Element) bool { return drop(e.Key) })
				model = slices.DeleteFunc(model, drop)
			} else {
				var others []collection.Element
				added := randomKeys(r, 1+r.IntN(6))[1:]
				for _, key := range added {
					others = append(others, collection.Element{Key: key})
				}
				value = c.Replace(i, j, others...)
				model = slices.Replace(model, i, j, added...)
			}
			c = open(t, wire.TypeList, value)
			if c.Len() != len(model) || (value == nil) != (len(model) == 0) {
				t.Fatalf("seed %d: got %d elements, want %d", seed, c.Len(), len(model))
			}
			i = r.IntN(len(model) + 1)
			for k, e := range c.Slice(i, len(model)) {
				if !bytes.Equal(e.Key, model[i+k]) {
					t.Fatalf("seed %d: element %d: got %q, want %q", seed, i+k, e.Key, model[i+k])
				}
			}
		}
	}
}

// TestCombine checks Union, Intersect and Subtract on random sets against results computed with Go maps.
func TestCombine(t *testing.T) {
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 2))
		var sets []collection.Source
		union, in := make(map[string]float64), make(map[string]int)
		first := make(map[string]float64)
		for i := range 1 + r.IntN(4) {
			kind := []wire.Type{wire.TypeSet, wire.TypeSortedSet}[r.IntN(2)]
			slots := open(t, kind, nil).Slots(randomKeys(r, 1+r.IntN(100)))
			for _, s := range slots.Each {
				s.Has, s.Score = true, float64(r.IntN(100))
			}
			source := collection.Source{Collection: *open(t, kind, slots.Value()), Weight: float64(r.IntN(3))}
			for _, e := range source.All() {
				if kind == wire.TypeSet {
					e.Score = 1
				}
				union[string(e.Key)] += e.Score * source.Weight
				in[string(e.Key)]++
				if i == 0 {
					first[string(e.Key)] = e.Score * source.Weight
				}
			}
			sets = append(sets, source)
		}
		both, only := maps.Clone(union), maps.Clone(first)
		maps.DeleteFunc(both, func(key string, _ float64) bool { return in[key] < len(sets) })
		maps.DeleteFunc(only, func(key string, _ float64) bool { return in[key] > 1 })
		for name, x := range map[string]struct {
			got  []collection.Element
			want map[string]float64
		}{
			"union":        {collection.Union(sets, collection.Sum), union},
			"intersection": {collection.Intersect(sets, collection.Sum, 0), both},
			"difference":   {collection.Subtract(sets), only},
		} {
			got := make(map[string]float64)
			for _, e := range x.got {
				got[string(e.Key)] = e.Score
			}
			if !maps.Equal(got, x.want) || len(got) != len(x.got) {
				t.Fatalf("seed %d: %s: got %v, want %v", seed, name, got, x.want)
			}
		}
		if limit := 1 + r.IntN(5); len(collection.Intersect(sets, collection.Sum, limit)) != min(limit, len(both)) {
			t.Fatalf("seed %d: Intersect with limit %d returned the wrong number of members", seed, limit)
		}
	}
}

// TestScores checks that extreme scores, such as infinities, subnormal numbers and negative zero, survive encoding and
// sort correctly.
func TestScores(t *testing.T) {
	scores := []float64{math.Inf(-1), -math.MaxFloat64, -1.5, -math.SmallestNonzeroFloat64, 0, 5e-324, 1e-10, 1,
		1 << 53, math.MaxFloat64, math.Inf(1)}
	var all []collection.Element
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(len(scores)) {
		all = append(all, collection.Element{Key: []byte{byte(i)}, Score: scores[i]})
	}
	all = append(all, collection.Element{Key: []byte{255}, Score: math.Copysign(0, -1)})
	c := open(t, wire.TypeSortedSet, collection.Make(wire.TypeSortedSet, all))
	var got []float64
	for _, e := range c.All() {
		got = append(got, e.Score)
	}
	if want := slices.Insert(scores, 4, 0); !slices.Equal(got, want) {
		t.Errorf("got scores %v, want %v", got, want)
	}
	if i := c.Search(func(e collection.Element) bool { return e.Score < 1 }); i != 8 {
		t.Errorf("Search for score 1: got index %d, want 8", i)
	}
}

// FuzzOpen checks that any value that Open accepts can be read and modified without a panic.
func FuzzOpen(f *testing.F) {
	one := []collection.Element{{Key: make([]byte, 200), Value: []byte("b")}}
	f.Add(uint8(wire.TypeHash), collection.Make(wire.TypeHash, one))
	f.Add(uint8(wire.TypeSortedSet), collection.Make(wire.TypeSortedSet, one))
	for _, b := range []string{"", "\x01", "\x02", "\x01\x01", "\x01\xff", "\x01\x80\x00", "\x01\x01a\x01\x01b",
		"\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", "\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff"} {
		for kind := wire.TypeHash; kind <= wire.TypeList; kind++ {
			f.Add(uint8(kind), []byte(b))
		}
	}
	f.Fuzz(func(t *testing.T, k uint8, value []byte) {
		kind := wire.TypeHash + wire.Type(k%4)
		c, err := collection.Open(kind, value)
		if err != nil {
			return
		}
		all := c.Slice(0, c.Len())
		if len(all) != c.Len() {
			t.Fatalf("got %d elements, want %d", len(all), c.Len())
		}
		for i := range all {
			c.Replace(i, i+1, all[i])
		}
		slots := c.Slots([][]byte{{}, []byte("a")})
		slots.Each[0].Has = !slots.Each[0].Has
		if _, err := collection.Open(kind, slots.Value()); err != nil {
			t.Fatal(err)
		}
	})
}

// BenchmarkScore measures changing one member's score in a sorted set of 5,000 members.
func BenchmarkScore(b *testing.B) {
	var all []collection.Element
	for i := range 5000 {
		all = append(all, collection.Element{Key: fmt.Appendf(nil, "member:%05d", i*7919%5000), Score: float64(i)})
	}
	value := collection.Make(wire.TypeSortedSet, all)
	b.ReportAllocs()
	for i := range b.N {
		c := open(b, wire.TypeSortedSet, value)
		slots := c.Slots([][]byte{all[i%len(all)].Key})
		slots.Each[0].Score += 2500.5
		value = slots.Value()
	}
}
