//go:build linux && amd64

package syscallfault

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/seccomp"
	"github.com/distcache/distcache/internal/test/testutil"
)

// lookupRules selects the calls with which a program learns whether a file exists.
var lookupRules = []seccomp.Rule{
	{Number: unix.SYS_NEWFSTATAT}, {Number: unix.SYS_OPENAT}, {Number: unix.SYS_GETDENTS64},
}

// FailEachLookup tests that f does not take a failed lookup for a missing file. It calls f once for each stat, open and
// getdents that f's goroutine makes in dir, and fails that call with EIO. It then calls f once without a fault.
//
// f runs on another goroutine, so it must not call t.Fatal. dir must be an absolute path.
func FailEachLookup(t testing.TB, dir string, f func()) {
	t.Helper()
	if err := Supported(); err != nil {
		testutil.Missing(t, "%v", err)
	}
	nth := 1
	for failLookup(t, dir, nth, f) {
		nth++
	}
	if nth == 1 {
		t.Errorf("there is no lookup in %s", dir)
	}
}

// failLookup calls f, and fails its nth lookup in dir. It reports whether f has made that many.
func failLookup(t testing.TB, dir string, nth int, f func()) bool {
	count := 0
	respond := func(n *seccomp.Notification) seccomp.Response {
		if r, err := decode(n); err == nil && strings.HasPrefix(r.path+"/", dir+"/") {
			if count++; count == nth {
				return seccomp.Result(0, unix.EIO)
			}
		}
		return seccomp.Proceed
	}
	testutil.OK(t, seccomp.Run(lookupRules, respond, f))
	return count >= nth
}
