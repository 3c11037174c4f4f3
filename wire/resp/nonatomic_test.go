package resp_test

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/store"
)

// TestTransactionsOnStoreWithoutKeyspace checks that a transaction or script either is atomic, or fails without effect.
func TestTransactionsOnStoreWithoutKeyspace(t *testing.T) {
	const refused = "-NOTYET"
	for _, c := range []struct{ commands, want, after string }{
		{"MULTI;SET a 2;SET b 2;EXEC", refused, "1 1"},
		{"MULTI;INCR a;INCR b;EXEC", refused, "1 1"},
		{"MULTI;GET a;GET b;EXEC", refused, "1 1"},
		{"MULTI;DEL a b;EXEC", refused, "1 1"},
		{"WATCH a;MULTI;SET b 2;EXEC", refused, "1 1"},
		{"EVAL redis.call('SET','a',2)redis.call('SET','b',2) 0", refused, "1 1"},
		{"MULTI;INCR a;EXPIRE a 100;EXEC", ":2 :1", "2 1"},
		{"WATCH a;MULTI;SET a 2;EXEC", "+OK", "2 1"},
		{"MULTI;FLUSHDB;SET a 2;EXEC", refused, "1 1"},
		{"MSET a 2 b 2", "+OK", "2 2"},
	} {
		testutil.RunBubble(t, c.commands, func(t *testing.T) {
			m := store.NewMemory(0)
			t.Cleanup(func() { m.Close() })
			client := pushClient{serveInBubble(t, fronttest.Old(m))()}.prepare("SET a 1", "SET b 1")
			var got string
			for line := range strings.SplitSeq(strings.Replace(c.commands, "EXEC", "exec", 1), ";") {
				got = client.ask(line)
			}
			if !strings.HasPrefix(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
			client.do("MGET a b", c.after)
		})
	}
}
