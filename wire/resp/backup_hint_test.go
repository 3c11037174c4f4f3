package resp_test

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
)

func TestBackupCommandsNameTheAlternative(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, addr := start(t, resp.Config{})
		conn := dialPush(t, addr)
		for request, wantHint := range map[string]bool{
			"BGSAVE": true, "bgsave schedule": true, "SAVE": true, "BGREWRITEAOF": true,
			"REPLCONF rdb-only 1": true, "SYNC": true, "PSYNC ? -1": true,
			"ACL SAVE": false, "MONITOR": false,
		} {
			got := conn.ask(request)
			if !strings.HasPrefix(got, "-UNSUPPORTED ") || strings.Contains(got, "dc_admin backup") != wantHint {
				t.Errorf("%s: got %q", request, got)
			}
		}
	})
}
