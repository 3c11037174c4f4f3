package memcache_test

import (
	"os"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/store"
)

// TestLikeMemcached checks that the server's responses match the responses recorded from a real memcached, in
// database 0 and in another database.
func TestLikeMemcached(t *testing.T) {
	codecs := map[string]fronttest.Codec{
		"text": fronttest.Text{}, "meta": fronttest.Text{}, "binary": fronttest.Binary{},
	}
	for name, codec := range codecs {
		t.Run(name, func(t *testing.T) {
			fronttest.Recorded(t, func(t *testing.T) { likeMemcached(t, "testdata/"+name+".txt", codec) })
		})
	}
}

func likeMemcached(t *testing.T, file string, codec fronttest.Codec) {
	docs, err := os.ReadFile(testutil.SourcePath("docs/reference/differences.md"))
	testutil.OK(t, err)
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	var ours []fronttest.Partner
	for i, s := range fronttest.Wrap(m) {
		for _, db := range databases {
			_, addr := startAt(t, memcache.Config{AllowFlush: true, Store: s}, "unix", db)
			if i == 0 && db == 0 {
				ours = append(ours, fronttest.Memcached(addr, codec, true))
			}
			ours = append(ours, fronttest.Memcached(addr, codec, false))
		}
	}
	var theirs fronttest.Partner
	if fronttest.Recording() {
		if addr := fronttest.Start(t, "memcached", func(port string) []string {
			return []string{"-u", "nobody", "-l", "127.0.0.1", "-U", "0", "-t", "1", "-p", port}
		}); addr != "" {
			theirs = fronttest.Memcached(addr, codec, false)
		}
	}
	fronttest.Compare(t, file, string(docs), theirs, ours...)
}
