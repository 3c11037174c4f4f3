package daemon

import (
	"fmt"
	"log/slog"
	"net"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/wire"
)

// checkInherited returns an error if at is an FD: address whose descriptor did not come from the parent process. The
// number may then belong to a socket of this process, such as the connection to the journal. Go opens all descriptors
// as close-on-exec, which an inherited descriptor cannot be.
func checkInherited(at wire.Address) error {
	var fd uintptr
	if _, err := fmt.Sscanf(at.String(), "FD:%d", &fd); err != nil {
		return nil // This is another kind of address.
	}
	flags, err := unix.FcntlInt(fd, unix.F_GETFD, 0)
	if err == nil && flags&unix.FD_CLOEXEC == 0 {
		return nil
	}
	return config.Hint(fmt.Errorf("descriptor %d was not passed to this process, or is already in use", fd),
		"Under systemd, FD:3 is the socket unit's first ListenStream, FD:4 its second, and so on. Restart the socket "+
			"unit after you add one.")
}

// warnIfExposed logs a warning if other machines can reach an inherited socket with the local address bound. The
// programs check all other addresses together with their settings.
func warnIfExposed(log *slog.Logger, flag string, bound net.Addr) {
	if bound.Network() != "tcp" {
		return
	}
	if at, err := config.ParseAddress(bound.String()); err == nil {
		config.WarnPlain(log, flag, []wire.Address{at})
	}
}
