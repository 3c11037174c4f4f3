package daemon

import (
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/cmd/internal/config"
)

// setOwnerAndMode sets the owner, group and permissions of the socket at path. It does not follow a symbolic link,
// which an attacker could have put in the socket's place.
func (a access) setOwnerAndMode(path string, perms fs.FileMode) error {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return &fs.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	if st.Mode&unix.S_IFMT != unix.S_IFSOCK {
		return fmt.Errorf("%s was replaced and is no longer a socket", path)
	}
	if err := unix.Fchownat(fd, "", a.uid, a.gid, unix.AT_EMPTY_PATH); err != nil {
		err = &fs.PathError{Op: "chown", Path: path, Err: err}
		if os.Geteuid() != 0 {
			return config.Hint(err, "Only root can change a socket's owner. Other users can only choose one of "+
				"their own groups.\nIn a systemd unit, add the group with SupplementaryGroups=.")
		}
		return err
	}
	return os.Chmod(fmt.Sprintf("/proc/self/fd/%d", fd), perms)
}
