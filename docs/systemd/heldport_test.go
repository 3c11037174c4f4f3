package systemd

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// TestHeldRedisPort holds the sockets of dc_client.socket and deploy.md as systemd does. A Redis client that connects
// while no proxy runs must be served by the next proxy.
func TestHeldRedisPort(t *testing.T) {
	testutil.Large(t)
	guide, err := os.ReadFile("../deploy.md")
	testutil.OK(t, err)
	setting := regexp.MustCompile(`(?m)^    redis +(FD:\d+)$`).FindSubmatch(guide)
	streams := append(settings(t, "dc_client.socket", "ListenStream"), settings(t, "../deploy.md", "ListenStream")...)
	redis := slices.Index(streams, "127.0.0.1:6379")
	if setting == nil || redis < 0 {
		t.Fatal("deploy.md does not let systemd hold the Redis port")
	}
	files, addresses := holdPorts(t, len(streams))
	bin, err := testutil.Programs(t.TempDir(), "dc_client")
	testutil.OK(t, err)
	program := filepath.Join(bin, "dc_client")
	args := []string{"-listen", "FD:3", "-redis", string(setting[1]), "-server", "UNIX:/nonexistent/socket"}
	if out, err := exec.Command(program, append(args, "-check")...).CombinedOutput(); err != nil {
		t.Errorf("-check without the sockets: %v\n%s", err, out)
	}
	for range 2 {
		client := workload.NewConn(testutil.Dial(t, "tcp", addresses[redis]), testutil.Timeout)
		proxy := exec.CommandContext(t.Context(), program, args...)
		proxy.ExtraFiles = files
		testutil.OK(t, proxy.Start())
		if reply, err := client.Do("ECHO", "hello"); err != nil || reply != "hello" {
			t.Errorf("got %q, %v, want hello", reply, err)
		}
		testutil.OK(t, proxy.Process.Signal(syscall.SIGTERM))
		testutil.OK(t, proxy.Wait())
	}
}

// holdPorts listens on n free ports until the test ends.
func holdPorts(t *testing.T, n int) (files []*os.File, addresses []string) {
	t.Helper()
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		testutil.OK(t, err)
		file, err := l.(*net.TCPListener).File()
		l.Close()
		testutil.OK(t, err)
		t.Cleanup(func() { file.Close() })
		files = append(files, file)
		addresses = append(addresses, l.Addr().String())
	}
	return files, addresses
}
