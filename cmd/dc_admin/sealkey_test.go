package main

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestSealKey(t *testing.T) {
	path := filepath.Join(t.TempDir(), "seal.key")
	rings := func(args ...string) (list []sealRing) {
		t.Helper()
		testutil.OK(t, json.Unmarshal([]byte(mustRun(t, append([]string{"-json", "seal-key", path}, args...)...)),
			&list))
		return list
	}
	made := rings("-epoch", "5m")
	if len(made) != 1 || made[0].Epoch != 300 || !made[0].Seals || len(made[0].Ring) != 16 ||
		len(made[0].Fingerprint) != 16 {
		t.Fatalf("made %+v", made)
	}
	both := rings("-add")
	if len(both) != 2 || both[0].Ring != made[0].Ring || both[0].Seals || !both[1].Seals || both[1].Epoch != 3600 {
		t.Errorf("with another ring: %+v", both)
	}
	if left := rings("-drop", made[0].Ring); len(left) != 1 || left[0] != both[1] {
		t.Errorf("without the first: %+v", left)
	}
	text := mustRun(t, "seal-key", path, "-show")
	if !strings.HasPrefix(text, "RING ") || !strings.Contains(text, both[1].Fingerprint) ||
		!strings.Contains(text, "seals") {
		t.Errorf("shown: %s", text)
	}
}

func TestSealKeyMerge(t *testing.T) {
	path, other := filepath.Join(t.TempDir(), "seal.key"), filepath.Join(t.TempDir(), "other.key")
	rings := func(args ...string) (list []sealRing) {
		t.Helper()
		testutil.OK(t, json.Unmarshal([]byte(mustRun(t, append([]string{"-json", "seal-key"}, args...)...)), &list))
		return list
	}
	own, foreign := rings(path)[0], rings(other)[0]
	foreign.Seals = false
	for _, from := range []string{other, other, path} {
		if got := rings(path, "-merge", from); !slices.Equal(got, []sealRing{foreign, own}) {
			t.Fatalf("after merging %s: %+v", from, got)
		}
	}
	for range 7 {
		rings(other, "-add")
	}
	for from, want := range map[string]string{other: "would have 9 key rings", other + "2": "no such file"} {
		err := run(t.Context(), []string{"seal-key", path, "-merge", from}, nil, nil)
		if got := errorOutput(t, err); !strings.Contains(got, want) || len(rings(path, "-show")) != 2 {
			t.Errorf("merging %s: %s, want %s", from, got, want)
		}
	}
}

func TestSealKeyUsageErrors(t *testing.T) {
	path := filepath.Join(t.TempDir(), "seal.key")
	checkUsageErrors(t, map[string]string{
		"seal-key":                   `"seal-key" takes one file`,
		"seal-key a b":               `"seal-key" takes one file`,
		"seal-key a -add -show":      `"seal-key" takes one of -add, -merge, -drop and -show`,
		"seal-key a -show -drop 1":   `"seal-key" takes one of -add, -merge, -drop and -show`,
		"seal-key a -epoch tomorrow": `-epoch takes a duration above 0 such as 2s or 500ms, not "tomorrow"`,
	})
	mustRun(t, "seal-key", path)
	for args, want := range map[string]string{
		"seal-key " + path: "Use -add to add a new key ring to it.",
		"seal-key " + path + "2 -epoch 5s": "the epoch must be 1m0s to 24h0m0s, " +
			"in whole seconds, not 5s",
		"seal-key " + path + " -drop x":                          "is not a key ring ID",
		"seal-key " + path + "2 -show":                           "no such file",
		"seal-key " + path + " -drop " + strings.Repeat("0", 16): "has no ring 0000000000000000",
	} {
		if got := errorOutput(t, run(t.Context(), strings.Fields(args), nil, nil)); !strings.Contains(got, want) {
			t.Errorf("%s: %s\nwant %s", args, got, want)
		}
	}
}
