package interop

import (
	"path/filepath"
	"strings"
	"testing"
)

// TestWordPressCommands sends the commands of WordPress' object cache before and after the leader is killed. Debian
// does not package the plug-in, so a script stands in for it.
func TestWordPressCommands(t *testing.T) {
	needs(t, "php", "/usr/share/doc/php-redis")
	t.Parallel()
	cluster := newProductCluster(t)
	here, there := cluster.places[0].redis, cluster.places[1].redis
	step := func(name string) string {
		t.Helper()
		return output(t, "php", productFile("wordpress.php"), port(here), port(there), name)
	}
	step("fill")
	step("view")
	step("clear-group")
	if got := step("flush"); !strings.HasPrefix(got, "FORBIDDEN") {
		t.Errorf("a flush without -allow-flush: got %q, want FORBIDDEN", got)
	}

	leader := cluster.waitForLeader(t)
	socket := "UNIX:" + filepath.Join(leader.Dir, "admin.sock")
	output(t, filepath.Join(bin, "dc_admin"), "-connect", socket, "limit", "1", "-max-bytes", "2GiB", "-allow-flush")
	leader.Kill()
	step("view")
	step("clear-group")
	if got, want := step("flush"), "keys left: 0"; got != want {
		t.Errorf("a flush with -allow-flush: got %q, want %q", got, want)
	}
}
