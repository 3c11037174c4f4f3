package keyprefix

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func randomID(r *rand.ChaCha8) string {
	var id [24]byte
	r.Read(id[:])
	return base64.RawURLEncoding.EncodeToString(id[:])
}

func describe(groups []Group) string {
	var lines []string
	for _, g := range groups {
		lines = append(lines, fmt.Sprintf("%q %d %d", g.Prefix, g.Keys, g.Bytes))
	}
	return strings.Join(lines, ", ")
}

func TestCommonFormats(t *testing.T) {
	for key, want := range map[string]string{
		"PHPREDIS_SESSION:k3j4h5g6":                       "PHPREDIS_SESSION:",
		"memc.sess.key.k3j4h5g6":                          "memc.sess.key.",
		":1:django.contrib.sessions.cachek3j4h5g6":        ":1:django.contrib.sessions.",
		"spring:session:sessions:550e8400-e29b-41d4-a716": "spring:session:sessions:",
		"laravel_database_laravel_cache_:k3j4":            "laravel_database_laravel_cache_:",
		"_oauth2_proxy-0123abcd":                          "_oauth2_proxy-",
		"user:17:cart":                                    "user:",
		"{shop}:cart:17":                                  "{shop}:cart:",
		"a:b:c:d:e:f":                                     "a:b:c:d:",
		"größe:17":                                        "größe:",
		"counter":                                         "",
		"17:cart":                                         "",
		"abc123:cart":                                     "",
		"":                                                "",
		strings.Repeat("a", maxWordBytes+1) + ":b": "",
	} {
		var tree Tree
		tree.Add([]byte(key), 1)
		tree.Add([]byte(key), 2)
		if got := tree.Groups(); !slices.Equal(got, []Group{{want, 2, 3, key, 2}}) {
			t.Errorf("%q: got %+v, want the prefix %q", key, got, want)
		}
	}
}

// A seventh of these IDs begin like a word, such as "aB-".
func TestRandomIDsAreCountedUnderTheirPrefix(t *testing.T) {
	random := rand.NewChaCha8([32]byte{1})
	var tree Tree
	for i := range 50_000 {
		tree.Add([]byte("sess:"+randomID(random)), 10)
		if i%10_000 == 9999 {
			tree.Add([]byte("queue:"+randomID(random)), 1)
		}
	}
	// Two keys are rare, unless they are large. They arrive after the random prefixes have filled the table.
	tree.Add([]byte("sess:index:1"), 50_000)
	tree.Add([]byte("sess:index:2"), 50_000)
	if got, want := describe(tree.Groups()), `"sess:" 50000 500000, "sess:index:" 2 100000, "queue:" 5 5`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if n := len(tree.root.children["sess:"].children); n > maxChildren {
		t.Errorf("a prefix has %d children, but the limit is %d", n, maxChildren)
	}
}

func TestMemoryIsBounded(t *testing.T) {
	var tree Tree
	word := func(n int) string { return fmt.Sprintf("%c%c:", 'a'+n/26, 'a'+n%26) }
	const keys = 2 * maxPrefixes
	for i := range keys {
		tree.Add([]byte(word(i/300)+word(i%300)), 1)
	}
	var total Group
	for _, g := range tree.Groups() {
		total.merge(g)
	}
	if tree.size != maxPrefixes || total.Keys != keys {
		t.Errorf("the tree has %d prefixes and %d keys", tree.size, total.Keys)
	}
}

func TestLargestWithACommonPrefix(t *testing.T) {
	tree := Tree{Common: "app:1:"}
	for key, size := range map[string]int64{"a:1": 5, "b:1": 7, "c:1": 3, "2": 100} {
		tree.Add([]byte(tree.Common+key), size)
	}
	got := tree.Largest(2)
	if want := `"app:1:b:" 1 7, "app:1:a:" 1 5, "app:1:" 2 103`; describe(got) != want || got[2].Largest != "app:1:2" {
		t.Errorf("got %+v, want %s", got, want)
	}
}
