package main

import (
	"io"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestCacheSize(t *testing.T) {
	for _, test := range []struct {
		flags        string
		memory, want int64
	}{
		{"", 0, 64 << 20},
		{"", 128 << 20, 16 << 20},
		{"-cache-size 1GiB", 0, 1 << 30},
		{"-cache-size 1GiB", 1 << 30, 128 << 20},
		{"-cache-size 0", 1 << 30, -1},
	} {
		opts, err := parse(strings.Fields("-server localhost:1 "+test.flags), io.Discard)
		testutil.OK(t, err)
		if got := opts.cacheBytes(test.memory); got != test.want {
			t.Errorf("%q with %d bytes of memory: got %d, want %d", test.flags, test.memory, got, test.want)
		}
	}
	for _, size := range []string{"64", "-1", "much"} {
		if _, err := parse([]string{"-server", "localhost:1", "-cache-size", size}, io.Discard); err == nil {
			t.Errorf("-cache-size %s was accepted", size)
		}
	}
}
