package accessrules

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestAddAndEraseApplications adds applications from concurrent processes, and erases one that has many keys.
func TestAddAndEraseApplications(t *testing.T) {
	testutil.Large(t)
	at, dir := freeAddress(t), t.TempDir()
	n := startRealNode(t, "-redis-auth", at, "-memcached", freeAddress(t), "-memcached-db", "1")
	add := func(name string) string {
		return "access add " + name + " " + filepath.Join(dir, name) + " -cache 64MiB"
	}
	n.want(add("shop"), 0, "redis://shop:PASSWORD@"+at+"/2\n")

	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() { n.want(add(fmt.Sprint("app", i/2)), 0, "PASSWORD is in") })
	}
	all.Wait()
	for _, databases := range []string{"5,6,7", "8,9,10", "11,12,13", "14,15,16"} {
		n.want("access list", 0, " -db "+databases+" -private-channels\n")
	}

	text, err := os.ReadFile(filepath.Join(dir, "shop"))
	testutil.OK(t, err)
	password := strings.TrimSpace(string(text))
	shop := n.connect(at, "", "AUTH shop "+password, "SELECT 2")
	for batch := range 50 {
		var command strings.Builder
		command.WriteString("MSET")
		for i := range 1000 {
			fmt.Fprintf(&command, " %d.%d v", batch, i)
		}
		shop.Must(command.String())
	}
	n.want("access remove shop -erase", 2, "with 50000 keys in databases 2, 3, 4: add -yes")
	n.want("access remove shop -erase -yes", 0, "Erased database 2, which had 50000 keys")
	n.connect(at, "").Want("AUTH shop "+password, "-WRONGPASS")
	n.want(add("blog"), 0, "redis://blog:PASSWORD@"+at+"/2\n")
	if strings.Contains(n.Log(), password) {
		t.Error("the node has logged a password")
	}
}
