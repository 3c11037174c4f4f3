package replica

import (
	"bytes"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/routing/witness"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// TestProvenIndex checks that the leader of three voters skips the quorum check for a read only if the request comes
// from another voter in the leader's own term.
func TestProvenIndex(t *testing.T) { testutil.Bubble(t, testProvenIndex) }

func testProvenIndex(t *testing.T) {
	n := startLeader(t, nil)
	term := n.Serving.Load()
	other := serverid.ID("n2/00000001") // other is the ID of a follower. The leader is n1.
	good := TermProof{term, other}
	for name, c := range map[string]struct {
		v    TermProof
		want bool
	}{
		"good":              {good, true},
		"a later term":      {TermProof{term + 1, other}, false},
		"an earlier term":   {TermProof{term - 1, other}, false},
		"another server":    {TermProof{term, other + "1"}, false},
		"nobody":            {TermProof{term, ""}, false},
		"nobody known":      {TermProof{term, "n5/00000001"}, false},
		"no vote":           {TermProof{term, "n4/00000001"}, false},
		"the leader itself": {TermProof{term, n.ID}, false},
	} {
		applied, _ := n.State.Applied()
		index, ok := n.ProvenIndex(c.v)
		if ok != c.want || ok && index.Index < applied {
			t.Errorf("%s: got %+v, %v, want ok = %v", name, index, ok, c.want)
		}
	}
	n.Serving.Store(term + 1) // n still leads in Raft, so it would replace a lower term and serve again.
	if _, ok := n.ProvenIndex(good); ok {
		t.Error("got a read index from a leader that is not serving in its term")
	}
	n.Serving.Store(term - 1)
	if _, ok := n.ProvenIndex(TermProof{term - 1, other}); ok {
		t.Error("a leader of an earlier term gave a read index")
	}
}

func TestAcceptsWitness(t *testing.T) { testutil.Bubble(t, testAcceptsWitness) }

func testAcceptsWitness(t *testing.T) {
	n := startLeader(t, nil)
	n.confirmedAt.Store(n.Clock.Read() + uint64(time.Hour.Milliseconds())) // The contact with a quorum stays recent.
	self, _ := n.Raft.Member(n.ID)
	follower, _ := n.Raft.Member("n2/00000001")
	nonvoter, _ := n.Raft.Member("n4/00000001")
	for name, id := range map[string]uint64{
		"a follower":                   witnessID(n.ID, follower),
		"the leader itself":            witnessID(n.ID, self),
		"a nonvoter":                   witnessID(n.ID, nonvoter),
		"a follower of another leader": witnessID("n3/00000001", follower),
		"an emptied node":              witnessID(n.ID, raftnode.Member{ID: "n2/00000002", Address: follower.Address}),
		"a copy":                       witnessID(n.ID, raftnode.Member{ID: follower.ID, Address: "127.0.0.2:1"}),
	} {
		got := n.AcceptsWitness(witness.Proof{Term: n.Serving.Load(), Follower: id})
		if want := name == "a follower"; got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestParseTermProof(t *testing.T) {
	v := TermProof{1 << 40, "n1/01234567"}
	b := append(v.Append([]byte("x"))[1:], "id"...)
	if got, rest, ok := ParseTermProof(b); !ok || got != v || string(rest) != "id" {
		t.Errorf("%x is %v, %q, %v", b, got, rest, ok)
	}
	for n := range len(b) - len("id") {
		if v, _, ok := ParseTermProof(b[:n]); ok {
			t.Errorf("%x is %v", b[:n], v)
		}
	}
}

func FuzzParseTermProof(f *testing.F) {
	f.Add(TermProof{3, "n1/01234567"}.Append(nil))
	f.Add(append(TermProof{term: 3}.Append(nil), "id"...))
	f.Add([]byte{0, 0, 0, 0, 0, 0, 0, 1, 9, 'n'})
	f.Fuzz(func(t *testing.T, b []byte) {
		if v, rest, ok := ParseTermProof(b); ok && !bytes.Equal(append(v.Append(nil), rest...), b) {
			t.Errorf("%x is %v, %x", b, v, rest)
		}
	})
}
