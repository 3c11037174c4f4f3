package seal

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/level"
)

// TestNewerKeyFile checks that a key file from a newer release is rejected with level.ErrLater and left unchanged.
func TestNewerKeyFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	_, err := Create(path, time.Hour, time.Now())
	testutil.OK(t, err)
	b, err := os.ReadFile(path)
	testutil.OK(t, err)
	b = bytes.Replace(b, []byte("seal key 1"), []byte("seal key 2"), 1)
	b = b[:bytes.LastIndex(b, []byte("sum "))]
	sum := sha256.Sum256(b)
	b = append(b, "sum "+base64.StdEncoding.EncodeToString(sum[:12])+"\n"...)
	testutil.OK(t, os.WriteFile(path, b, 0o600))
	_, open := Open(path)
	_, add := Add(path, time.Hour, time.Now())
	for what, err := range map[string]error{"open": open, "add": add} {
		if !errors.Is(err, level.ErrLater) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if now, err := os.ReadFile(path); err != nil || !bytes.Equal(now, b) {
		t.Errorf("the file has changed: %v", err)
	}
}
