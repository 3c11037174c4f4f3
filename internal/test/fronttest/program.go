package fronttest

import (
	"bytes"
	"net"
	"os/exec"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/realclock"
	"github.com/distcache/distcache/internal/test/testutil"
)

// versions lists the versions of the reference servers from which the conversations were recorded. Other versions may
// respond differently.
var versions = map[string]string{"memcached": "memcached 1.6.18", "redis-server": "v=7.0.15"}

// Start runs a real memcached or redis-server until the test ends, and returns its address. It returns "" unless the
// installed version is the one from which the expected responses were recorded. The callback returns the program's
// arguments for a given loopback port.
func Start(t *testing.T, program string, args func(port string) []string) (addr string) {
	t.Helper()
	realclock.Check(t)
	path, err := exec.LookPath(program)
	if err != nil {
		return ""
	}
	version, err := exec.Command(path, "--version").Output()
	testutil.OK(t, err)
	if !strings.Contains(string(version), versions[program]) {
		t.Logf("not using %s: want version %s, got %s", program, versions[program], bytes.TrimSpace(version))
		return ""
	}
	addrs, err := procs.FreeAddresses(1)
	testutil.OK(t, err)
	_, port, _ := net.SplitHostPort(addrs[0])
	cmd := exec.Command(path, args(port)...)
	testutil.OK(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	testutil.Until(t, func() error {
		nc, err := net.Dial("tcp", addrs[0])
		if err == nil {
			nc.Close()
		}
		return err
	})
	return addrs[0]
}

// RedisServer runs redis-server with the given options and without persistence, and returns its address. It returns ""
// if the required version is not installed; see [Start].
func RedisServer(t *testing.T, options ...string) (addr string) {
	t.Helper()
	return Start(t, "redis-server", func(port string) []string {
		return append([]string{"--bind", "127.0.0.1", "--port", port, "--save", ""}, options...)
	})
}
