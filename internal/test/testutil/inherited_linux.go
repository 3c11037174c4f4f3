package testutil

import (
	"fmt"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/distcache/distcache/wire"
)

// EndsWithInheritedConnection checks that a daemon serves a connected socket that it inherits, as from inetd, and exits
// when the client disconnects. The callback must start the daemon with the given listen address.
func EndsWithInheritedConnection(t *testing.T, start func(listen string) *Daemon) {
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	OK(t, err)
	f := os.NewFile(uintptr(pair[0]), "")
	ours, err := net.FileConn(f)
	f.Close()
	OK(t, err)
	defer ours.Close()
	inherited, err := syscall.Dup(pair[1]) // Like an inherited descriptor, the copy is not close-on-exec.
	syscall.Close(pair[1])
	OK(t, err)
	d := start(fmt.Sprint("FD:", inherited))
	if _, err := Exchange(ours, wire.OpGet, []byte("x")); err != nil {
		t.Fatal(err)
	}
	ours.Close()
	if err := <-d.Ended; err != nil {
		t.Error(err)
	}
}
