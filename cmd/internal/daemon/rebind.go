package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/base/tick"
	"github.com/distcache/distcache/wire"
)

// socketCheckInterval is how often a daemon checks that the file of an admin socket still exists.
const socketCheckInterval = time.Second

// An adminSocket is a Unix socket for admin requests. Its file may vanish together with a node's data files, and the
// operator then needs the socket to save the data.
type adminSocket struct {
	at wire.Address
	// dir is the socket's first directory, even after a rename. It is nil if it could not be opened.
	dir *os.Root
	// parent is the directory that contained dir at first.
	parent fs.FileInfo
	// original is the file of the first listener. That listener stays open, because its file may only be hidden.
	original fs.FileInfo
	// substitute is the listener that was last created in its place, or nil. substituteFile is its file.
	substitute     net.Listener
	substituteFile fs.FileInfo
}

// newAdminSocket describes the listener that was just opened on at. It returns nil if the listener has no file.
func newAdminSocket(at wire.Address) *adminSocket {
	file, err := os.Lstat(at.Path())
	if err != nil {
		return nil
	}
	a := &adminSocket{at: at, original: file}
	a.dir, _ = os.OpenRoot(filepath.Dir(at.Path())) // Listening needs no permission to read the directory.
	a.parent = a.currentParent()
	return a
}

// keepReachable creates the socket again whenever its file is gone, and passes the new listener to serve. It returns
// when ctx is done.
func (s *Service) keepReachable(ctx context.Context, socket *adminSocket, serve func(net.Listener) error) {
	defer socket.closeSubstitute()
	for warned := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.After(socketCheckInterval):
		}
		if s.Stopping() || !socket.isGone() {
			continue
		}
		l, err := socket.listenAgain(ctx)
		if err == nil {
			s.process.Log.Warn("the admin socket had vanished, and was created again", "address", socket.at)
			s.wg.Go(func() { _ = serve(l) }) // An error must not stop a node that may have the only copy of the data.
		} else if !warned {
			s.process.Log.Error("the admin socket has vanished; it returns once its directory exists, and this "+
				"process's user may write there", "address", socket.at, "error", err)
		}
		warned = err != nil
	}
}

// isGone reports whether the socket's path leads to none of its listeners.
func (a *adminSocket) isGone() bool {
	info, err := os.Lstat(a.at.Path())
	if err != nil {
		// After dropping its privileges, a daemon may be unable to see a socket that is in order.
		return errors.Is(err, fs.ErrNotExist)
	}
	return !os.SameFile(info, a.original) && !os.SameFile(info, a.substituteFile)
}

// listenAgain returns a new listener at the socket's path. It fails if another process listens there.
func (a *adminSocket) listenAgain(ctx context.Context) (net.Listener, error) {
	if err := a.restoreDirectory(); err != nil {
		return nil, err
	}
	a.closeSubstitute()
	private := access{uid: -1, gid: -1, perms: new(fs.FileMode(0o600))}
	l, err := private.listen(ctx, a.at)
	if err != nil {
		return nil, err
	}
	a.substitute = l
	a.substituteFile, _ = os.Lstat(a.at.Path()) // If the file has vanished again, the next check notices.
	return l, nil
}

// restoreDirectory creates the socket's directory if it was deleted. It fails if the directory stays missing.
func (a *adminSocket) restoreDirectory() error {
	dir := filepath.Dir(a.at.Path())
	_, err := os.Stat(dir)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// With a new directory in its place, "mv" would move the old directory into the new one.
	if a.wasMoved() {
		return fmt.Errorf("%s was moved together with the socket: move it back", dir)
	}
	// A service refuses to start if a data directory other than its state directory is gone. Creating the directory
	// would defeat that check.
	if home := config.StateDir(); home != "" && dir != filepath.Clean(home) {
		return err
	}
	return os.Mkdir(dir, 0o700)
}

// wasMoved reports whether the socket's missing directory was renamed, and not deleted or hidden by a mount.
func (a *adminSocket) wasMoved() bool {
	if a.dir == nil || !os.SameFile(a.parent, a.currentParent()) {
		return false
	}
	_, err := a.dir.Lstat(filepath.Base(a.at.Path()))
	return err == nil
}

// currentParent returns the directory above the socket's directory, or nil if there is none.
func (a *adminSocket) currentParent() fs.FileInfo {
	info, _ := os.Stat(filepath.Join(a.at.Path(), "..", ".."))
	return info
}

func (a *adminSocket) closeSubstitute() {
	if a.substitute != nil {
		a.substitute.Close()
		a.substitute, a.substituteFile = nil, nil
	}
}
