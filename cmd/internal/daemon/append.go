package daemon

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

var errNoReader = errors.New("named pipe has no reader")

// Append opens path for appending, creating the file if necessary. If path is a named pipe, it must have a reader.
//
// With -user, Append is stricter until the process drops root privileges: it refuses a symbolic link that a non-root
// user could have created.
func (p *Process) Append(path string, perms fs.FileMode) (*os.File, error) {
	return openToAppend(path, perms, p.account == nil || os.Geteuid() != 0)
}

// openToAppend opens path for appending, creating the file if necessary. It fails instead of blocking on a named pipe
// that has no reader. If followLinks is false, it refuses a symbolic link that a non-root user could have created.
func openToAppend(path string, perms fs.FileMode, followLinks bool) (*os.File, error) {
	fail := func(err error) (*os.File, error) { return nil, &fs.PathError{Op: "open", Path: path, Err: err} }
	flags := unix.O_WRONLY | unix.O_APPEND | unix.O_CREAT | unix.O_CLOEXEC | unix.O_NONBLOCK
	if !followLinks && !isRootOnlyLink(path) {
		flags |= unix.O_NOFOLLOW
	}
	fd, err := unix.Open(path, flags, uint32(perms.Perm()))
	for errors.Is(err, unix.EINTR) {
		fd, err = unix.Open(path, flags, uint32(perms.Perm()))
	}
	switch {
	case errors.Is(err, unix.ENXIO):
		return fail(errNoReader)
	case errors.Is(err, unix.ELOOP) && !followLinks:
		return fail(errors.New("refusing to follow a symbolic link with -user, because a user other than root could " +
			"have created it"))
	case err != nil:
		return fail(err)
	}
	if err := unix.SetNonblock(fd, false); err != nil {
		unix.Close(fd)
		return fail(err)
	}
	return os.NewFile(uintptr(fd), path), nil
}

// isRootOnlyLink reports whether path is a symbolic link owned by root in a directory that only root can write to.
func isRootOnlyLink(path string) bool {
	link, err := os.Lstat(path)
	dir, err2 := os.Stat(filepath.Dir(path))
	if err != nil || err2 != nil {
		return false
	}
	onlyRootWritesDir := ownedByRoot(dir) && dir.Mode().Perm()&0o022 == 0
	return link.Mode().Type() == fs.ModeSymlink && ownedByRoot(link) && onlyRootWritesDir
}

func ownedByRoot(fi fs.FileInfo) bool {
	st, ok := fi.Sys().(*syscall.Stat_t)
	return ok && st.Uid == 0
}
