package boltfile

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestAdviseReads checks that the kernel reads around a missing page only if the file is small beside the memory.
func TestAdviseReads(t *testing.T) {
	db, err := Open(filepath.Join(t.TempDir(), "file"))
	testutil.OK(t, err)
	defer db.Close()
	for _, c := range []struct {
		memory int64
		random bool
	}{{1 << 30, false}, {1 << 10, true}} {
		testutil.OK(t, View(db, func(tx *bbolt.Tx) error {
			defer debug.SetMemoryLimit(debug.SetMemoryLimit(c.memory))
			AdviseReads(tx)
			return nil
		}))
		maps, err := os.ReadFile("/proc/self/smaps")
		testutil.OK(t, err)
		_, mapping, _ := strings.Cut("\n"+string(maps), fmt.Sprintf("\n%08x-", db.Info().Data))
		_, flags, found := strings.Cut(mapping, "VmFlags:")
		if !found {
			t.Skip("the kernel does not report the flags of a mapping")
		}
		if flags, _, _ = strings.Cut(flags, "\n"); strings.Contains(flags, " rr") != c.random {
			t.Errorf("with %d bytes of memory the mapping has the flags%s; want random reads: %t", c.memory, flags,
				c.random)
		}
	}
}
