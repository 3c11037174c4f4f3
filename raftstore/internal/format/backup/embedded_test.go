package backup

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestEmbeddedBackupCanBeCutOut runs the command that the error recommends.
func TestEmbeddedBackupCanBeCutOut(t *testing.T) {
	testutil.Needs(t, "sh", "head", "tail")
	whole := writeBackup(t, sampleRecords(200, 1000)...)
	for name, c := range map[string]struct {
		before, after string
		want          error
	}{
		"text after":  {"", "200 sessions\n", ErrDamaged},
		"text before": {"nohup: ignoring input\n", "", ErrForeign},
		"both":        {"starting distcache backup 7\nplease wait: ", "200 sessions\n", ErrForeign},
		"two backups": {"", "200 sessions\n" + string(whole), ErrDamaged},
	} {
		t.Run(name, func(t *testing.T) {
			file := slices.Concat([]byte(c.before), whole, []byte(c.after))
			_, _, err := read(file)
			text, advice, found := strings.Cut(fmt.Sprint(err), "cut it out with: ")
			if !errors.Is(err, c.want) || !found {
				t.Fatalf("got %v", err)
			}
			if strings.Contains(text, "another backup") != (name == "two backups") {
				t.Errorf("got %v", err)
			}
			cut := exec.Command("sh", "-c", advice)
			cut.Dir = t.TempDir()
			testutil.OK(t, os.WriteFile(filepath.Join(cut.Dir, "FILE"), file, 0o600))
			testutil.OK(t, cut.Run())
			got, err := os.ReadFile(filepath.Join(cut.Dir, "NEWFILE"))
			if err != nil || !bytes.Equal(got, whole) {
				t.Errorf("%s: got %d bytes and %v, want the backup's %d bytes", advice, len(got), err, len(whole))
			}
		})
	}
}

func TestTruncatedEmbeddedBackupIsNotCalledIntact(t *testing.T) {
	whole := writeBackup(t, sampleRecords(3, 10)...)
	for size := range len(whole) {
		_, _, err := read(append([]byte("a warning\n"), whole[:size]...))
		if !errors.Is(err, ErrForeign) || strings.Contains(err.Error(), "intact") {
			t.Errorf("with %d bytes: got %v", size, err)
		}
	}
}
