package daemon

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

func TestWarningAboutInheritedPort(t *testing.T) {
	for host, want := range map[string]bool{"": true, "127.0.0.1": false} {
		var log strings.Builder
		s := NewService(&Process{Log: slog.New(slog.NewTextHandler(&log, nil))})
		testutil.OK(t, s.ListenClients(t.Context(), "clients", "-redis", []wire.Address{inheritPort(t, host)}))
		s.CloseAll()
		if warned := strings.Contains(log.String(), "unencrypted"); warned != want {
			t.Errorf("host %q: got the log %q, want a warning: %v", host, &log, want)
		}
	}
}

// ownPort returns the descriptor of a new listener on host.
func ownPort(t *testing.T, host string) int {
	t.Helper()
	l, err := net.Listen("tcp", host+":0")
	testutil.OK(t, err)
	defer l.Close()
	file, err := l.(*net.TCPListener).File()
	testutil.OK(t, err)
	t.Cleanup(func() { file.Close() })
	return int(file.Fd())
}

// inheritPort returns the FD: address of a new listener on host, as a parent process would pass it.
func inheritPort(t *testing.T, host string) wire.Address {
	t.Helper()
	fd, err := syscall.Dup(ownPort(t, host))
	testutil.OK(t, err)
	return testutil.Address(t, fmt.Sprint("FD:", fd))
}

func TestDescriptorThatWasNotPassed(t *testing.T) {
	for _, fd := range []int{ownPort(t, "127.0.0.1"), 987654} {
		_, err := new(Process).Listen(t.Context(), testutil.Address(t, fmt.Sprint("FD:", fd)))
		hint, ok := errors.AsType[*config.HintError](err)
		if !ok || !strings.Contains(hint.Hint, "ListenStream") {
			t.Errorf("descriptor %d: got %v, want advice about the socket unit", fd, err)
		}
	}
}
