package wire

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/base/system"
)

// A unixListener is the listener that [Address.Listen] returns for a unix socket.
type unixListener struct {
	*net.UnixListener
	path     string
	fileInfo os.FileInfo // identifies the socket file that this listener created; nil if unknown
	once     sync.Once
}

// Close closes the listener and removes the socket file, unless another file has replaced it.
func (l *unixListener) Close() error {
	// Remove the socket file before closing the socket. While the socket is open, no other process replaces the file as
	// stale, and the file's inode number cannot be reused.
	l.once.Do(func() {
		if now, err := os.Lstat(l.path); err == nil && l.fileInfo != nil && os.SameFile(l.fileInfo, now) {
			_ = os.Remove(l.path) // best effort: removal fails if the process has dropped its privileges
		}
	})
	return l.UnixListener.Close()
}

// bindUnix creates a Unix socket at path and listens on it. It fails if the file exists.
func bindUnix(ctx context.Context, path string) (net.Listener, error) {
	l, err := system.Current().Listen(ctx, "unix", path)
	ul, ok := l.(*net.UnixListener)
	if !ok {
		return l, err
	}
	ul.SetUnlinkOnClose(false)
	made, _ := os.Lstat(path)
	return &unixListener{UnixListener: ul, path: path, fileInfo: made}, nil
}

// listenUnix listens on the Unix socket at path. It replaces a stale socket file, on which no process listens.
func listenUnix(ctx context.Context, path string) (net.Listener, error) {
	defer lockDirectory(ctx, filepath.Dir(path))()
	l, err := bindUnix(ctx, path)
	if !errors.Is(err, syscall.EADDRINUSE) {
		return l, err
	}
	info, statErr := os.Lstat(path)
	switch {
	case statErr != nil:
		return nil, err
	case info.Mode().Type() != os.ModeSocket:
		return nil, fmt.Errorf("%w: %s exists and is not a socket", err, path)
	}
	nc, dialErr := system.Current().Dial(ctx, "unix", path)
	if dialErr == nil {
		nc.Close()
		return nil, fmt.Errorf("%w: another process listens there", err)
	}
	if !errors.Is(dialErr, syscall.ECONNREFUSED) {
		return nil, fmt.Errorf("%w: cannot check whether another process listens on this socket: %w", err, dialErr)
	}
	if err := os.Remove(path); err != nil {
		return nil, fmt.Errorf("cannot remove stale socket: %w", err)
	}
	return bindUnix(ctx, path)
}

// lockDirectory takes an exclusive flock on the directory path, and returns a function that releases the lock. Without
// the lock, one process could mistake another process's new socket for a stale socket, and replace it.
//
// Locking is best effort. If it fails or takes more than a second, lockDirectory returns without the lock.
func lockDirectory(ctx context.Context, path string) (unlock func()) {
	const lockTimeout, retryInterval = time.Second, 5 * time.Millisecond
	dir, err := os.Open(path)
	if err != nil {
		return func() {}
	}
	for until := time.Now().Add(lockTimeout); ; {
		err := unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		isHeldByOther := errors.Is(err, unix.EWOULDBLOCK)
		if !isHeldByOther || ctx.Err() != nil || time.Now().After(until) {
			return func() { dir.Close() }
		}
		time.Sleep(retryInterval)
	}
}
