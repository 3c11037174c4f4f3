package accessrules

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
)

func TestLimitCommand(t *testing.T) {
	n := startRealNode(t, "-sessions", "100")
	n.want("limit list", 0, "No database has keys or a limit.")
	n.want("limit 1 -max-bytes 2GiB", 0, "   1          0          -         0 B     2.0 GiB   evict           0\n")
	n.want("limit 2 -max-keys 101 -keep", 0, "add up to more than the cluster's limit of 100 keys")
	n.want("limit", 0, "kept databases can hold only 80 keys together")
	n.want("limit 2 -max-keys 2", 0, "2         0 B           -    keep")
	n.connect(n.unnamed, "", "SELECT 2", "MSET a 1 b 1").Want("SET c 1", fronttest.OOM)
	for _, command := range []string{"status", "top"} {
		n.want(command, 0, "   2          2          2         4 B           -    keep           0\n")
	}
	n.want("top", 0, "\ndatabase 2 refuses writes: it is kept")
	n.want("limit list -json", 0, `"keep": true`)
	if _, body := n.answer("eye", "GET /metrics"); !strings.Contains(body, `distcache_database_full_ratio{db="2"} 1`) {
		t.Error("the metrics do not show that database 2 is full")
	}
	n.want("limit 2 -allow-flush", 0, "allowed\n")
	n.want("top", 0, "warning: database 2 is kept and 100% full")
	n.want("limit 2 -allow-flush=false -keep=false -max-keys 0", 0, "-         4 B           -   evict")
	n.want("limit remove 1", 0, "EVICTED\n   2 ")
	for _, command := range []string{"limit 0 -keep", "limit list"} {
		n.want(command, 0, "warning: database 0 is kept but has no limit of its own")
	}
	for _, args := range []string{"64 -keep", "1", "1 2 -keep", "-keep", "list -keep", "remove", "remove 1 -keep",
		"one -keep", "1 -max-keys -1", "1 -max-bytes much"} {
		n.want("limit "+args, 2, "")
	}
	n.want("-connect TLS:"+n.admin+" -certs "+n.ca+"/eye limit 1 -keep", 1, "may only read")
}
