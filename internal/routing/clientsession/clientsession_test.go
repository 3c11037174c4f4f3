package clientsession

import (
	"math/rand/v2"
	"testing"
)

func TestNumbers(t *testing.T) {
	s := New(7)
	for want := uint64(1); want <= 4; want++ {
		if got := s.Begin(); got != want {
			t.Fatalf("number %d, want %d", got, want)
		}
	}
	lowest := func(want uint64) {
		t.Helper()
		if got := s.Lowest(); got != want {
			t.Errorf("Lowest() = %d, want %d", got, want)
		}
	}
	lowest(1)
	s.End(2)
	lowest(1)
	s.End(1)
	lowest(3)
	s.End(3)
	lowest(4)
	s.End(4)
	if n := s.Begin(); n != 5 {
		t.Errorf("number %d, want 5", n)
	}
	lowest(5)
}

// TestNumbersAtRandom checks that sequence numbers are unique, that Lowest never decreases or exceeds a pending number,
// and that finished writes use no memory.
func TestNumbersAtRandom(t *testing.T) {
	const seed = 3
	r := rand.New(rand.NewPCG(seed, seed))
	s := New(7)
	waiting := map[uint64]bool{}
	var last, low uint64
	for range 50_000 {
		if len(waiting) < 1+r.IntN(30) {
			n := s.Begin()
			if n != last+1 {
				t.Fatalf("seed %d: number %d after %d", seed, n, last)
			}
			last, waiting[n] = n, true
			continue
		}
		for n := range waiting { // pick an arbitrary pending write
			lowest := s.Lowest()
			if lowest < low {
				t.Fatalf("seed %d: the lowest fell from %d to %d", seed, low, lowest)
			}
			low = lowest
			for w := range waiting {
				if w < low {
					t.Fatalf("seed %d: pending number %d is below Lowest() = %d", seed, w, low)
				}
			}
			s.End(n)
			delete(waiting, n)
			break
		}
		if len(waiting) == 0 && len(s.pending) != 0 {
			t.Fatalf("seed %d: %d entries are kept although no write is pending", seed, len(s.pending))
		}
	}
	for n := range waiting {
		s.End(n)
	}
	for range 10_000 {
		s.End(s.Begin())
	}
	if len(s.pending) != 0 || cap(s.pending) > 4096 {
		t.Errorf("got %d entries with capacity %d, want 0 with capacity at most 4096", len(s.pending), cap(s.pending))
	}
}
