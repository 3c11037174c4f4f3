//go:build unix

package seal

import (
	"os"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func ownerOf(t *testing.T, path string) int {
	t.Helper()
	fi, err := os.Stat(path)
	testutil.OK(t, err)
	return int(fi.Sys().(*syscall.Stat_t).Uid)
}
