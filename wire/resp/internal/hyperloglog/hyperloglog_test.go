package hyperloglog

import (
	"strconv"
	"testing"
)

// FuzzMerge checks that any value is either rejected, or keeps its registers when it is encoded again.
func FuzzMerge(f *testing.F) {
	for _, n := range []int{0, 3, 500, 5000} {
		var s Sketch
		for i := range n {
			s.Add([]byte(strconv.Itoa(i)))
		}
		value := s.Value()
		f.Add(value)
		f.Add(value[:len(value)-1])
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		var s, again Sketch
		if s.Merge(value) != nil {
			return
		}
		if err := again.Merge(s.Value()); err != nil || again.registers != s.registers {
			t.Errorf("the registers changed in a round trip, or it failed: %v", err)
		}
		if n := s.Count(); n < 0 {
			t.Errorf("got the estimate %d", n)
		}
	})
}
