package admin

import (
	"net/http"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

func TestTimeoutOnTheLeaderIsNotReportedAsNoLeader(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		node := newFake()
		node.err, node.status.Leader = wire.Disconnected, "n1"
		_, client := serve(t, node, "unix")
		wantError(t, client.Leave(t.Context()), http.StatusServiceUnavailable, "this node is the leader")
	})
}
