package rawconn

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestOwnedBy checks that OwnedBy rejects a Unix socket on which another user listens, unless that user is explicitly
// allowed.
func TestOwnedBy(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can listen as another user")
	}
	dir := t.TempDir()
	for d := dir; d != filepath.Dir(os.TempDir()) && d != "/"; d = filepath.Dir(d) {
		os.Chmod(d, 0o777)
	}
	const other = 12345
	listen := func(uid int, name string) func(context.Context) (net.Conn, error) {
		t.Helper()
		path := filepath.Join(dir, name)
		cmd := exec.Command("/proc/self/exe", "-test.run", "^TestListenHelper$")
		cmd.Env = append(os.Environ(), "OWNER_TEST_LISTEN="+path)
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL,
			Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(uid)}}
		testutil.OK(t, cmd.Start())
		t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
		dial := func(ctx context.Context) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "unix", path)
		}
		testutil.Until(t, func() error {
			c, err := dial(t.Context())
			if err == nil {
				c.Close()
			}
			return err
		})
		return dial
	}
	theirs, ours := listen(other, "theirs"), listen(0, "ours")
	var owner *OwnerError
	if _, err := OwnedBy(theirs)(t.Context()); !errors.As(err, &owner) || owner.User != other {
		t.Errorf("another user's socket: %v", err)
	}
	for name, dial := range map[string]func(context.Context) (net.Conn, error){
		"an allowed user": OwnedBy(theirs, 1, other), "our own": OwnedBy(ours)} {
		c, err := dial(t.Context())
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		c.Close()
	}
}

// TestListenHelper is not a real test. TestOwnedBy runs it in a subprocess to listen on a socket as another user.
func TestListenHelper(t *testing.T) {
	path := os.Getenv("OWNER_TEST_LISTEN")
	if path == "" {
		t.Skip("it is run by another test")
	}
	l, err := net.Listen("unix", path)
	testutil.OK(t, err)
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		c.Close()
	}
}
