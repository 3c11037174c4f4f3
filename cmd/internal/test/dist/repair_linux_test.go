package dist

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// repairCommands returns the three dc_admin commands that containers.md runs in a second container: rejoin, the dry
// run of recover, and recover. prefix is the text before the arguments of dc_admin.
func repairCommands(t *testing.T, prefix string) (rejoin, dryRun, recovery []string) {
	t.Helper()
	guide, err := os.ReadFile(testutil.SourcePath("docs/containers.md"))
	testutil.OK(t, err)
	found := regexp.MustCompile(regexp.QuoteMeta(prefix)+" .*").FindAllString(string(guide), -1)
	if len(found) != 3 {
		t.Fatalf("containers.md has %d commands with %q, want 3", len(found), prefix)
	}
	command := func(line string) []string { return strings.Fields("dc_admin" + strings.TrimPrefix(line, prefix)) }
	return command(found[0]), command(found[1]), command(found[2])
}

// checkRepair follows the procedures of containers.md for the second node of a running deployment. prefix is as for
// repairCommands. If idle is not nil, it is the command of the container in which dc_admin runs.
func (f *deployment) checkRepair(prefix string, idle []string) {
	f.t.Helper()
	rejoin, dryRun, recovery := repairCommands(f.t, prefix)
	nodes, proxy := f.all[:3], f.all[3]
	node, others := nodes[1], []*container{nodes[0], nodes[2]}
	repair := func(args []string, wantStatus int, want string) {
		f.t.Helper()
		second := &container{machine: node.machine, names: []string{"repair"}, command: idle}
		if idle != nil {
			f.start(second)
			f.waitForSuccess(second, "dc_test", "-connect", "IP:127.0.0.1:9001", "-ops", "1")
			defer f.stop(second)
		} else {
			second.env = node.env
		}
		cmd := f.commandIn(second, args...)
		out, _ := cmd.CombinedOutput()
		if status := cmd.ProcessState.ExitCode(); status != wantStatus || !strings.Contains(string(out), want) {
			f.t.Fatalf("%q: got status %d, want %d and %q in the output:\n%s", args, status, wantStatus, want, out)
		}
	}
	newVolume := func(c *container) { c.run("find", "/var/lib/distcache", "-mindepth", "1", "-delete") }
	healthy := func() {
		f.t.Helper()
		for _, c := range nodes {
			f.waitForSuccess(c, "dc_admin", "check")
			f.waitForSuccess(c, "sh", "-c", "dc_admin status | grep 'sessions  *[1-9]'")
		}
		f.waitForSuccess(proxy, "dc_admin", "check", "-ready")
	}

	// An emptied node that has accepted writes on its own diverges when its cluster comes back.
	f.stop(nodes...)
	newVolume(node)
	settings := maps.Clone(node.env)
	node.env["DC_SERVER_CLUSTER"], node.env["DC_SERVER_ADVERTISE"] = "", node.names[0]+":7001"
	node.env["DC_SERVER_LISTEN"] = "IP:127.0.0.1:9002"
	f.start(node)
	// A benchmark always stores its sessions first. The random operations of a plain dc_test may store nothing.
	f.waitForSuccess(node, "dc_test", "-connect", "IP:127.0.0.1:9002", "-bench", "-sessions", "1", "-mix", "get=100",
		"-duration", "100ms")
	for _, c := range others {
		f.start(c)
	}
	testutil.Until(f.t, func() error { return node.logged("dc_admin rejoin") })
	_ = node.process.Wait()
	node.env = settings
	repair(rejoin, 0, "The node's files are now in")
	f.start(node)
	healthy()

	f.stop(nodes...)
	repair(dryRun, 1, "nothing was changed")
	repair(recovery, 0, "Recovered")
	f.start(node)
	f.waitForSuccess(node, "dc_admin", "check", "-ready")
	for _, c := range others {
		newVolume(c)
		f.start(c)
	}
	healthy()
}

// stop stops the processes of the given containers.
func (f *deployment) stop(containers ...*container) {
	f.t.Helper()
	for _, c := range containers {
		testutil.OK(f.t, c.process.Process.Signal(syscall.SIGTERM))
		if err := c.process.Wait(); err != nil {
			f.t.Errorf("%s: %v", c.names[0], err)
		}
	}
}

// logged returns an error unless the process of c has logged text.
func (c *container) logged(text string) error {
	if !strings.Contains(c.log.String(), text) {
		return fmt.Errorf("%s has not logged %q", c.names[0], text)
	}
	return nil
}
