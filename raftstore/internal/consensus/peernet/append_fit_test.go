package peernet

import (
	"testing"

	"github.com/hashicorp/raft"
)

// TestRequestIsCut checks that an AppendEntries request is truncated to sendBytes but keeps its first entry, and that
// the dropped entries are freed.
func TestRequestIsCut(t *testing.T) {
	for _, c := range []struct{ sizes, want []int }{
		{[]int{1, 2, 3}, []int{1, 2, 3}},
		{[]int{sendBytes + 1, 1}, []int{sendBytes + 1}},
		{[]int{sendBytes - 1, 1, 1}, []int{sendBytes - 1, 1}},
		{nil, nil},
	} {
		var req raft.AppendEntriesRequest
		for _, n := range c.sizes {
			req.Entries = append(req.Entries, &raft.Log{Data: make([]byte, n)})
		}
		new(Transport).fit(&req)
		if len(req.Entries) != len(c.want) {
			t.Errorf("of %v, %d are sent, want %d", c.sizes, len(req.Entries), len(c.want))
		}
		for _, e := range req.Entries[len(req.Entries):cap(req.Entries)] {
			if e != nil {
				t.Errorf("of %v, the request keeps an entry of %d bytes that it does not send", c.sizes, len(e.Data))
			}
		}
	}
}

// TestRequestIsFilled checks that an AppendEntries request for a lagging follower is extended beyond the few entries
// that Raft read, up to the size and count limits.
func TestRequestIsFilled(t *testing.T) {
	for _, c := range []struct{ read, size, last, want int }{
		{ReadEntries, 100, 30, 30},
		{ReadEntries, 100, 2 * MaxEntries, MaxEntries},
		{ReadEntries, sendBytes / 20, 30, 20},
		// A request with fewer than ReadEntries entries is not extended, because Raft has reached the end of the log.
		{ReadEntries - 1, 100, 30, ReadEntries - 1},
		{0, 100, 30, 0},
	} {
		entry := func(index uint64) *raft.Log {
			if index > uint64(c.last) {
				return nil
			}
			return &raft.Log{Index: index, Term: 2, Data: make([]byte, c.size)}
		}
		for _, leads := range []bool{true, false} {
			req := raft.AppendEntriesRequest{Term: 2}
			for i := range c.read {
				req.Entries = append(req.Entries, entry(uint64(i+1)))
			}
			err := (&Transport{hooks: Hooks{Entry: entry, Leads: func(uint64) bool { return leads }}}).fit(&req)
			if n := len(req.Entries); n != c.want || n > 0 && acknowledged(&req) != uint64(n) {
				t.Errorf("%+v: %d entries, want %d", c, n, c.want)
			}
			// Transport.fit must fail after this node has lost leadership. It reads more entries from the log, and by
			// then those entries might come from another leader.
			if (err == nil) != leads {
				t.Errorf("this node leads: %v, %v", leads, err)
			}
		}
	}
}
