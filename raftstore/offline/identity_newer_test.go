package offline

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// TestNewerIdentityFileIsRefused checks that every function that reads node.json returns ErrLater for a newer format,
// even if the rest of the file cannot be parsed.
func TestNewerIdentityFileIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	later := []byte(`{"format": 99, "name": ["n1"]}`)
	testutil.OK(t, os.WriteFile(filepath.Join(dir, datadir.IdentityFile), later, 0o600))
	_, opened := raftstore.Open(raftstore.Config{Dir: dir, Name: "n1"})
	_, recovered := Recover(t.Context(), dir, nil, true)
	_, converted := ConvertLog(t.Context(), dir, raftstore.LogWAL)
	checked := raftstore.Config{Dir: dir, Name: "n1"}.CheckNode()
	for what, err := range map[string]error{"Open": opened, "Recover": recovered, "ConvertLog": converted,
		"CheckNode": checked} {
		isOnlyLater := errors.Is(err, raftstore.ErrLater) && !errors.Is(err, raftstore.ErrForeign)
		if !isOnlyLater || strings.Contains(err.Error(), "empty") {
			t.Errorf("%s: %v", what, err)
		}
	}
}
