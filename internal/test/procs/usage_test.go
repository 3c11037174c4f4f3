package procs

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/prometheus/procfs"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestUsageOf(t *testing.T) {
	const (
		stat   = "42 (a) b) S 1 42 42 0 -1 4194560 100 0 7 0 120 40 3 5 20 0 9 0 1000 1 2"
		status = "Name:\ta) b\nVmRSS:\t    9000 kB\nRssAnon:\t    2048 kB\nRssFile:\t    4 kB\n"
		io     = "rchar: 1\nwchar: 2\nsyscr: 3\nsyscw: 4\nread_bytes: 5\nwrite_bytes: 8192\ncancelled_write_bytes: 0\n"
	)
	for _, missing := range []string{"", "42/stat", "42/status", "42/io"} {
		files := fstest.MapFS{
			"42/stat":   {Data: []byte(stat + strings.Repeat(" 0", 28))},
			"42/status": {Data: []byte(status)},
			"42/io":     {Data: []byte(io)},
		}
		delete(files, missing)
		dir := t.TempDir()
		testutil.OK(t, os.CopyFS(dir, files))
		fs, err := procfs.NewFS(dir)
		testutil.OK(t, err)
		proc, err := fs.Proc(42)
		testutil.OK(t, err)
		got, err := usageOf(proc)
		switch want := (Usage{1680 * time.Millisecond, 2 << 20, 4 << 10, 8192, 7}); {
		case missing == "" && (err != nil || got != want):
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		case missing != "" && err == nil:
			t.Errorf("no error without %s", missing)
		}
	}
}
