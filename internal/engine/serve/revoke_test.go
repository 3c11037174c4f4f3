package serve

import (
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestRevoke checks that a request that has started is answered, and that a queued request is not executed. The reading
// goroutine waits for those requests, and so does not notice the revocation.
func TestRevoke(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		l := newLines()
		p := &peer{t, dialPipe(newServer(t, l.config()))}
		p.send("do a", "do a", "drain")
		started := l.next(1)["a"]
		synctest.Wait()
		started.c.Revoke()
		if !started.c.Over() {
			t.Error("a blocked request could still take data")
		}
		started.complete("done")
		p.want("done", "failed", "drained")
		p.wantClosed()
		if len(l.begun) != 0 {
			t.Error("the queued request was executed")
		}
	})
}
