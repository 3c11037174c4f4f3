package powercut

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

const (
	qemu = "qemu-system-x86_64"
	// guestTimeout limits each wait for the guest. It only guards against hangs: an emulator on a busy host is slow.
	guestTimeout = 30 * time.Minute
	replyTimeout = 5 * time.Minute
)

// A system holds the software of the guest and of the nodes on the host.
type system struct {
	kernel, initramfs string
	bin               string // bin is the directory of dc_server and dc_admin.
}

// buildSystem builds the programs and the initramfs. It skips the test if something that it needs is not installed.
func buildSystem(t *testing.T) system {
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		t.Skip("the guest runs the host's programs, so the host must be linux/amd64")
	}
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:/sbin") // e2fsprogs is there, and works without root.
	for _, need := range [][2]string{{qemu, "qemu-system-x86"}, {"busybox", "busybox"}, {"mke2fs", "e2fsprogs"},
		{"e2fsck", "e2fsprogs"}, {"debugfs", "e2fsprogs"}} {
		if _, err := exec.LookPath(need[0]); err != nil {
			testutil.Missing(t, "%s is not installed; it is in Debian's package %s", need[0], need[1])
		}
	}
	kernel, moduleDir := findKernel(t)
	dir := t.TempDir()
	bin, err := testutil.Programs(dir, "dc_server", "dc_admin")
	testutil.OK(t, err)
	busybox, err := exec.LookPath("busybox")
	testutil.OK(t, err)
	s := system{kernel: kernel, initramfs: filepath.Join(dir, "initramfs"), bin: bin}
	writeInitramfs(t, s.initramfs, moduleDir, busybox, filepath.Join(bin, "dc_server"), filepath.Join(bin, "dc_admin"))
	return s
}

// A guest is a virtual machine. It cannot open connections to the host or to any other machine.
type guest struct {
	procs.Process
	t     *testing.T
	shell string   // shell is the host's address that leads to the guest's shell.
	redis []string // redis holds the host's address that leads to each node's Redis port.
}

// guestRedisPort is the Redis port of the first node in the guest. The other nodes have the next ports.
const guestRedisPort = 6380

// boot starts a guest whose disk is the file image. QEMU logs the disk's writes to the file writeLog, and also gets
// the given flags.
func (s system) boot(t *testing.T, image, writeLog string, flags ...string) *guest {
	addresses, err := procs.FreeAddresses(1 + len(nodes))
	testutil.OK(t, err)
	g := &guest{t: t, shell: addresses[0], redis: addresses[1:]}
	network := "user,model=virtio-net-pci,restrict=on,hostfwd=tcp:" + g.shell + "-:23"
	for i, address := range g.redis {
		network += fmt.Sprintf(",hostfwd=tcp:%s-:%d", address, guestRedisPort+i)
	}
	testutil.OK(t, os.WriteFile(writeLog, nil, 0o600))
	type options = map[string]any
	file := func(path string) options {
		return options{"driver": "file", "filename": path, "cache": options{"no-flush": true}}
	}
	disk, err := json.Marshal(options{"driver": "blklogwrites", "node-name": "disk", "log-sector-size": sectorBytes,
		"file": options{"driver": "raw", "file": file(image)}, "log": file(writeLog)})
	testutil.OK(t, err)
	g.Process = procs.Process{Name: "the guest", Command: []string{qemu, "-accel", "tcg",
		"-cpu", "qemu64,+rdrand", "-m", "768", "-nodefaults", "-no-reboot", "-display", "none", "-serial", "stdio",
		"-kernel", s.kernel, "-initrd", s.initramfs,
		"-append", "console=ttyS0 quiet panic=-1 mitigations=off cryptomgr.notests tsc=reliable clocksource=tsc",
		"-blockdev", string(disk), "-device", "virtio-blk-pci,drive=disk", "-nic", network}}
	g.Command = append(g.Command, flags...)
	g.KillOnCleanup(t)
	testutil.OK(t, g.Start())
	g.await("its boot", func() bool { return strings.Contains(g.Log(), bootedMessage) })
	g.await("its shell", func() bool { _, err := g.try("true"); return err == nil })
	return g
}

// await polls until done returns true.
func (g *guest) await(what string, done func() bool) {
	g.t.Helper()
	for end := time.Now().Add(guestTimeout); !done(); time.Sleep(time.Second) {
		testutil.OK(g.t, g.Died())
		if time.Now().After(end) {
			g.t.Fatalf("the guest has waited %v for %s", guestTimeout, what)
		}
	}
}

// poll is like await, for a function done that runs programs in the guest. It pauses by the guest's clock, which would
// otherwise hardly advance on a slow host.
func (g *guest) poll(what string, done func() bool) {
	g.t.Helper()
	g.await(what, func() bool {
		if done() {
			return true
		}
		g.sh("sleep 2")
		return false
	})
}

// try runs a shell script in the guest, and returns its output.
func (g *guest) try(format string, args ...any) (string, error) {
	script := fmt.Sprintf(format, args...)
	conn, err := net.Dial("tcp", g.shell)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(guestTimeout))
	fmt.Fprintf(conn, "(set -e; %s\n) </dev/null 2>&1; echo status $?; exit\n", script)
	all, err := io.ReadAll(conn)
	out, ok := strings.CutSuffix(string(all), "status 0\n")
	if !ok {
		return "", fmt.Errorf("%s: %v\n%s", script, err, out)
	}
	return out, nil
}

// sh is like try, but fails the test if the script fails.
func (g *guest) sh(format string, args ...any) string {
	g.t.Helper()
	out, err := g.try(format, args...)
	testutil.OK(g.t, err)
	return out
}

// admin returns the start of a dc_admin command for a node in the guest.
func admin(node string) string {
	return "dc_admin -timeout 5m -connect UNIX:/data/" + node + "/admin.sock"
}

func (g *guest) status(node string) (s raftstore.Status) {
	g.t.Helper()
	out := g.sh("%s -json status 2>>/tmp/status.log", admin(node)) // Keep warnings out of the JSON.
	testutil.OK(g.t, json.Unmarshal([]byte(out), &s))
	return s
}

// awaitStatus waits until ok accepts the status of each of the named nodes.
func (g *guest) awaitStatus(what string, names []string, ok func(raftstore.Status) bool) {
	g.t.Helper()
	for _, node := range names {
		g.poll(what, func() bool { return ok(g.status(node)) })
	}
}
