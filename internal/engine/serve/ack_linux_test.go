package serve

import (
	"net"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestHandshakeIsAcknowledged(t *testing.T) {
	testutil.LargeButRaced(t)
	s := newServer(t, newLines().config())
	testutil.WantHandshakeAcknowledged(t, func(l net.Listener) { testutil.Serve(t, l, s) })
}
