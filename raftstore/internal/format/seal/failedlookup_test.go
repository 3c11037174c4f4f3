//go:build linux && amd64

package seal

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/syscallfault"
	"github.com/distcache/distcache/internal/test/testutil"
)

func TestFailedLookupDoesNotReplaceTheKeyFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "key")
	_, err := Create(path, time.Hour, time.Now())
	testutil.OK(t, err)
	syscallfault.FailEachLookup(t, dir, func() {
		if _, err := Create(path, time.Hour, time.Now()); err == nil {
			t.Error("the key file was replaced")
		}
	})
}
