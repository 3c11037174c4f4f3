package raftlog

import (
	"errors"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestVoteIsAtomic checks that a process that is killed after Raft stores a vote's term, but before it stores the
// candidate, still has its previous vote.
func TestVoteIsAtomic(t *testing.T) {
	files := newMemoryLog()
	term, candidate := []byte("LastVoteTerm"), []byte("LastVoteCand")
	has := func(wantTerm uint64, want string) {
		t.Helper()
		l := openWithFiles(t, files, Options{})
		n, err := l.GetUint64(term)
		got, err2 := l.Get(candidate)
		if err := errors.Join(err, err2); err != nil || n != wantTerm || string(got) != want {
			t.Errorf("got vote in term %d for %q, %v; want %d and %q", n, got, err, wantTerm, want)
		}
	}
	// Logs written by older versions store the term and the candidate separately.
	old := openWithFiles(t, files, Options{}).disk
	testutil.OK(t, errors.Join(old.Set(term, []byte{0, 0, 0, 0, 0, 0, 0, 7}), old.Set(candidate, []byte("n1"))))
	has(7, "n1")
	l := openWithFiles(t, files, Options{})
	testutil.OK(t, l.SetUint64(term, 8))
	has(7, "n1")
	testutil.OK(t, l.Set(candidate, []byte("n2")))
	has(8, "n2")
	testutil.OK(t, l.SetUint64(term, 9))
	has(8, "n2")
	testutil.OK(t, errors.Join(old.Set(term, []byte{0, 0, 0, 0, 0, 0, 0, 10}), old.Set(candidate, []byte("n3"))))
	has(10, "n3") // the newer vote stored by an older version wins
}
