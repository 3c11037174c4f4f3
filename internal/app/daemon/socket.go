package daemon

import (
	"context"
	"io/fs"
	"net"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/app/config"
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

// listen opens a listener on at. A Unix socket never has wider permissions than intended, even briefly. It is normally
// created with its final mode. If its owner or group must change, it is created with mode 0 and gets its final mode
// afterwards.
func (a access) listen(ctx context.Context, at wire.Address) (net.Listener, error) {
	if at.Path() == "" || a == (access{uid: -1, gid: -1}) {
		return at.Listen(ctx)
	}
	umask.Lock()
	defer umask.Unlock()
	before := unix.Umask(0)
	defer unix.Umask(before)
	final := 0o777 &^ fs.FileMode(before)
	if a.perms != nil {
		final = *a.perms
	}
	if a.uid < 0 && a.gid < 0 {
		unix.Umask(int(0o777 &^ final))
		return at.Listen(ctx)
	}
	unix.Umask(0o777)
	l, err := at.Listen(ctx)
	if err != nil {
		return nil, err
	}
	if err := a.setOwnerAndMode(at.Path(), final); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}
