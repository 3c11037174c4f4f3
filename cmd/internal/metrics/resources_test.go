package metrics

import (
	"io/fs"
	"os"
	"testing"
	"testing/fstest"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestReadProc checks which counters are added up, and that a missing file costs only its own counters.
func TestReadProc(t *testing.T) {
	memory := int64(2 * os.Getpagesize())
	for missing, want := range map[string]resourceUsage{
		"":                   {ran: 1030, waited: 540, busy: 31, all: 127, memory: memory},
		"stat":               {ran: 1030, waited: 540, memory: memory},
		"7/statm":            {ran: 1030, waited: 540, busy: 31, all: 127},
		"7/task/7/schedstat": {ran: 30, waited: 40, busy: 31, all: 127, memory: memory},
		"self":               {busy: 31, all: 127},
	} {
		files := fstest.MapFS{
			"stat":               {Data: []byte("cpu  100 200 400 3200 6400 800 1000 600 50 50\ncpu0 1 2 3\n")},
			"self":               {Data: []byte("7"), Mode: fs.ModeSymlink},
			"7/statm":            {Data: []byte("1000 2 5 1 0 9 0\n")},
			"7/task/7/schedstat": {Data: []byte("1000 500 89\n")},
			"7/task/8/schedstat": {Data: []byte("30 40 5\n")},
			"7/task/7/comm":      {},
		}
		delete(files, missing)
		dir := t.TempDir()
		testutil.OK(t, os.CopyFS(dir, files))
		if got := readProc(dir); got != want {
			t.Errorf("without %q: got %+v, want %+v", missing, got, want)
		}
	}
}

func BenchmarkReadResourceUsage(b *testing.B) {
	for b.Loop() {
		readResourceUsage()
	}
}
