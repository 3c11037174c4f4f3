package tickets

import "golang.org/x/sys/unix"

// inMemory reports whether dir is on an in-memory file system (tmpfs or ramfs). It also returns true if the file system
// type cannot be determined.
func inMemory(dir string) bool {
	var st unix.Statfs_t
	err := unix.Statfs(dir, &st)
	return err != nil || st.Type == unix.TMPFS_MAGIC || uint32(st.Type) == unix.RAMFS_MAGIC
}
