//go:build !linux

package daemon

import (
	"io/fs"
	"os"
)

// setOwnerAndMode sets the owner, group and permissions of the socket at path. Unlike the Linux version, it follows
// symbolic links when setting permissions, so other users must not have write access to the directory.
func (a access) setOwnerAndMode(path string, perms fs.FileMode) error {
	if err := os.Lchown(path, a.uid, a.gid); err != nil {
		return err
	}
	return os.Chmod(path, perms)
}
