package seal

import (
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/textfiletest"
)

// TestCopiedKeyFile checks that a key file still parses after the formatting changes that editors, email and Windows
// introduce, and is rejected if its content has changed.
func TestCopiedKeyFile(t *testing.T) {
	path := keyFile(t)
	if _, err := Add(path, time.Hour, time.UnixMilli(int64(start))); err != nil {
		t.Fatal(err)
	}
	want, err := Show(path)
	testutil.OK(t, err)
	clean, err := os.ReadFile(path)
	testutil.OK(t, err)
	lines := strings.Split(strings.TrimSuffix(string(clean), "\n"), "\n")
	rng := rand.New(rand.NewPCG(5, 6))
	for range 200 {
		file := textfiletest.Dress(rng, lines)
		rings, err := decode([]byte(string(file)))
		if err != nil || len(rings) != len(want) || rings[0].info() != want[0] || rings[1].info() != want[1] {
			t.Fatalf("%q: %d rings, %v", file, len(rings), err)
		}
		for _, r := range rings {
			r.wipe()
		}
		bad := append([]string{}, lines...)
		i := rng.IntN(len(bad))
		bad[i] = bad[i][:len(bad[i])-1]
		if _, err := decode(textfiletest.Dress(rng, bad)); err == nil {
			t.Fatalf("truncation of line %d was not detected", i+1)
		}
	}
}
