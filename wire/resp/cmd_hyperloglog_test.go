package resp_test

import (
	"fmt"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestHyperLogLogLikeRedis checks that the same elements give the same replies and the same stored bytes as in
// redis-server, in the sparse and the dense encoding, and that each server reads the other's values.
func TestHyperLogLogLikeRedis(t *testing.T) {
	testutil.Large(t)
	our, their := startWithRedis(t)
	ours, theirs := dialSync(t, our), dialSync(t, their)
	both := func(words ...string) {
		t.Helper()
		if got, want := ours.do(words...), theirs.do(words...); got != want {
			t.Fatalf("%.60q: got %.100s, want %.100s", words, got, want)
		}
	}
	for _, n := range []int{0, 1, 30, 1000, 2500, 60_000} {
		key := fmt.Sprint("set", n)
		add := []string{"PFADD", key}
		for i := range n {
			add = append(add, fmt.Sprintf("%d:%0*d", n, i%20, i))
		}
		both(add...)
		both(add[:min(len(add), 3)]...)
		both("GET", key)
		both("PFMERGE", "union", key, "none")
		both("GET", "union")
		both("PFCOUNT", key)
		both("PFCOUNT", key, "set30", "none")
		ourDump, theirDump := ours.dump(key), theirs.dump(key)
		ours.do("RESTORE", "moved", "0", theirDump, "REPLACE")
		theirs.do("RESTORE", "moved", "0", ourDump, "REPLACE")
		both("PFADD", "moved", "one more")
		both("PFCOUNT", "moved")
	}
	both("PFCOUNT", "union")
}
