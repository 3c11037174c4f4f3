package resp_test

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
)

// TestPagedValueBehindNarrowStore checks a store wrapper that hides the interface store.Wide, although the store holds
// a paged collection. Commands that need that interface must be refused, and must leave the collection intact.
func TestPagedValueBehindNarrowStore(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newSpyStore(t)
		s.dial().expect(":1000", bulk("RPUSH", "l", 0, 1000, 40)...)
		_, addr := start(t, resp.Config{Store: fronttest.Narrow(s.memory)})
		narrow := dialSync(t, addr)
		for _, line := range []string{"EXPIRE l 1000", "RENAME l m", "LINDEX l 500", "LSET l 500 x"} {
			narrow.expect("-NOTYET", strings.Fields(line)...)
		}
		s.dial().expect(":1000", "LLEN", "l")
		s.pages()
	})
}
