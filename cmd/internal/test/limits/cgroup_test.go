package limits

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// cgroupRoot is where the cgroup file systems are usually mounted.
const cgroupRoot = "/sys/fs/cgroup"

// A cgroup is a Linux control group that has the memory controller.
type cgroup struct {
	dir string
	v2  bool
}

// parentCgroup returns the test's own cgroup, ready for children with memory limits. It skips the test if that is
// impossible.
func parentCgroup(t *testing.T) cgroup {
	testutil.NeedsLinux(t, "cgroups")
	memberships, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		t.Skipf("memory limits need cgroups: %v", err)
	}
	var own cgroup
	for line := range strings.Lines(string(memberships)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // ID:CONTROLLERS:PATH
		switch fields[1] {
		case "memory":
			return cgroup{dir: filepath.Join(cgroupRoot, "memory", fields[2])}
		case "":
			own = cgroup{dir: filepath.Join(cgroupRoot, fields[2]), v2: true}
		}
	}
	if !own.v2 || !own.lists("cgroup.controllers", "memory") {
		t.Skip("memory limits need the memory controller, which this process's cgroup lacks")
	}
	if !own.lists("cgroup.subtree_control", "memory") {
		own.enableMemoryController(t)
	}
	return own
}

// enableMemoryController enables memory limits for the children of g, which is the test's own cgroup, until the test
// ends. Cgroup v2 allows that only while g has no processes, so the test moves itself into a child of g.
func (g cgroup) enableMemoryController(t *testing.T) {
	self := strconv.Itoa(os.Getpid())
	if err := g.child(t, "test").write("cgroup.procs", self); err != nil {
		t.Skipf("memory limits need a delegated cgroup: %v", err)
	}
	t.Cleanup(func() { testutil.OK(t, g.write("cgroup.procs", self)) })
	if err := g.write("cgroup.subtree_control", "+memory"); err != nil {
		t.Skipf("memory limits need a cgroup without other processes (see docs/internals/testing.md): %v", err)
	}
	t.Cleanup(func() { testutil.OK(t, g.write("cgroup.subtree_control", "-memory")) })
}

// child creates a cgroup below g, and removes it when the test ends. It skips the test if it may not create cgroups.
func (g cgroup) child(t *testing.T, name string) cgroup {
	dir, err := os.MkdirTemp(g.dir, "distcache-"+name+"-")
	if err != nil {
		t.Skipf("memory limits need root or a delegated cgroup: %v", err)
	}
	// The kernel refuses the removal until it has released the cgroup's last process.
	t.Cleanup(func() { testutil.Until(t, func() error { return os.Remove(dir) }) })
	return cgroup{dir: dir, v2: g.v2}
}

// limitedChild is like child, but limits the new cgroup to maxBytes of memory, and forbids swap.
func (g cgroup) limitedChild(t *testing.T, name string, maxBytes int) cgroup {
	child, limit := g.child(t, name), strconv.Itoa(maxBytes)
	memoryFile, swapFile, swapLimit := "memory.max", "memory.swap.max", "0"
	if !g.v2 { // The second limit of cgroup v1 is for the sum of memory and swap.
		memoryFile, swapFile, swapLimit = "memory.limit_in_bytes", "memory.memsw.limit_in_bytes", limit
	}
	testutil.OK(t, child.write(memoryFile, limit))
	err := child.write(swapFile, swapLimit)
	switch {
	case !errors.Is(err, os.ErrNotExist):
		testutil.OK(t, err)
	case hasSwap():
		t.Skipf("memory limits need swap accounting, or a machine without swap: %v", err)
	}
	return child
}

// hasSwap reports whether the machine has a swap area.
func hasSwap() bool {
	table, err := os.ReadFile("/proc/swaps")
	return err == nil && strings.Count(string(table), "\n") > 1 // The first line is a header.
}

// command returns a command line that enters g, and then executes the given command.
func (g cgroup) command(command ...string) []string {
	return append([]string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, g.dir}, command...)
}

// oomKills returns how many processes of g the kernel has killed for lack of memory.
func (g cgroup) oomKills() (int, error) {
	file := "memory.oom_control"
	if g.v2 {
		file = "memory.events"
	}
	text, err := os.ReadFile(filepath.Join(g.dir, file))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if count, ok := strings.CutPrefix(line, "oom_kill "); ok {
			return strconv.Atoi(strings.TrimSpace(count))
		}
	}
	return 0, fmt.Errorf("%s has no field oom_kill", file)
}

// wantNoKills fails the test if the kernel has ever killed the named process of g.
func (g cgroup) wantNoKills(t *testing.T, name string) {
	kills, err := g.oomKills()
	testutil.OK(t, err)
	if kills > 0 {
		t.Errorf("the kernel killed %s for lack of memory", name)
	}
}

// lists reports whether the named file of g contains word.
func (g cgroup) lists(file, word string) bool {
	text, err := os.ReadFile(filepath.Join(g.dir, file))
	return err == nil && slices.Contains(strings.Fields(string(text)), word)
}

// write writes text to the named file of g. The error wraps [os.ErrNotExist] if the kernel does not offer that file.
func (g cgroup) write(file, text string) error {
	f, err := os.OpenFile(filepath.Join(g.dir, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}

// TestCgroupKills is the control for TestSizedCluster: the kernel must kill a process that exceeds its limit.
func TestCgroupKills(t *testing.T) {
	if os.Getenv("DISTCACHE_LIMITS") == "" {
		t.Skip("run make limits")
	}
	group := parentCgroup(t).limitedChild(t, "control", 16<<20)
	// dd fills a buffer of 64 MiB.
	p := &procs.Process{Name: "dd", Command: group.command("dd", "if=/dev/zero", "of=/dev/null", "bs=64M", "count=1")}
	testutil.OK(t, p.Start())
	p.KillOnCleanup(t)
	status, err := p.Wait(t.Context())
	testutil.OK(t, err)
	kills, err := group.oomKills()
	testutil.OK(t, err)
	if status != -1 || kills == 0 {
		t.Errorf("dd exited with status %d, and the cgroup counts %d kills; want a kill", status, kills)
	}
}
