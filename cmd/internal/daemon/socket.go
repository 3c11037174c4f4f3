package daemon

import (
	"context"
	"io/fs"
	"net"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/wire"
)

// access specifies the owner, group and permissions of a Unix socket.
type access struct {
	uid, gid int          // uid and gid are the socket's owner and group. A value of -1 leaves that ID unchanged.
	perms    *fs.FileMode // perms is the socket's mode. If it is nil, the umask determines the mode.
}

// clientAccess returns the owner, group and permissions for client sockets, from -sockowner, -sockgroup and -sockperms.
func (o *Options) clientAccess() (access, error) {
	a := access{uid: -1, gid: -1, perms: o.sockPerms}
	var err error
	if o.sockOwner != "" {
		if a.uid, err = FindUser(o.sockOwner); err != nil {
			return a, config.Usagef("-sockowner %s: %w", o.sockOwner, err)
		}
	}
	if o.sockGroup != "" {
		if a.gid, err = FindGroup(o.sockGroup); err != nil {
			return a, config.Usagef("-sockgroup %s: %w", o.sockGroup, err)
		}
	}
	return a, nil
}

// umask is locked while a socket is being created, because that temporarily changes the process-wide umask.
var umask sync.Mutex

// listen opens a listener on at. Other users never have more access to a Unix socket than intended, even briefly. They
// normally get their final permissions when it is created. If its owner or group must change, they get them afterwards.
//
// The umask never restricts the daemon's own user, because it also applies to the files that other goroutines create.
func (a access) listen(ctx context.Context, at wire.Address) (net.Listener, error) {
	if at.Path() == "" || a == (access{uid: -1, gid: -1}) {
		return at.Listen(ctx)
	}
	const groupAndOthers = 0o077
	umask.Lock()
	defer umask.Unlock()
	before := unix.Umask(groupAndOthers)
	defer unix.Umask(before)
	final := 0o777 &^ fs.FileMode(before)
	if a.perms != nil {
		final = *a.perms
	}
	changesOwner := a.uid >= 0 || a.gid >= 0
	if !changesOwner {
		unix.Umask(int(groupAndOthers &^ final))
	}
	l, err := at.Listen(ctx)
	if err != nil {
		return nil, err
	}
	// If the owner stays, only its own permissions are left to set. So the socket also serves where that is impossible,
	// as in a chroot without /proc.
	if err := a.setOwnerAndMode(at.Path(), final); err != nil && changesOwner {
		l.Close()
		return nil, err
	}
	return l, nil
}
