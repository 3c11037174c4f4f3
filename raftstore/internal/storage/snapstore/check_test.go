package snapstore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestReceivedIsCheckedBeforeItCounts checks that a received file that fails validation leaves the previous snapshot in
// place, also after a restart.
func TestReceivedIsCheckedBeforeItCounts(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	k := create(t, s, 3)
	k.MarkLocal()
	testutil.OK(t, k.Close())
	damaged := errors.New("damaged")
	var checked []byte
	s.SetCheck(func(file string, index uint64) (err error) {
		if index != 9 {
			t.Errorf("check was called with index %d, want 9", index)
		}
		checked, err = os.ReadFile(file)
		return errors.Join(err, damaged)
	})
	k = create(t, s, 9)
	if _, err := k.Write([]byte("bytes")); err != nil {
		t.Fatal(err)
	}
	if err := k.Close(); !errors.Is(err, damaged) {
		t.Errorf("Close = %v, want %v", err, damaged)
	}
	if string(checked) != "bytes" {
		t.Errorf("check saw %q, want the received bytes", checked)
	}
	for range 2 {
		if got := content(t, s, 3); got != "live" || s.Pending() != "" {
			t.Errorf("unexpected snapshot contents %q, pending %q", got, s.Pending())
		}
		if left, err := filepath.Glob(filepath.Join(dir, "*.db")); err != nil || len(left) > 0 {
			t.Errorf("leftover files %v, error %v", left, err)
		}
		s = open(t, dir)
	}
}
