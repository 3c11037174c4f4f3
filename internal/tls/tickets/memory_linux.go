package tickets

import "golang.org/x/sys/unix"

// inMemory tells whether a directory is on a file system that no disk keeps. It is true where that can't be told.
func inMemory(dir string) bool {
	var st unix.Statfs_t
	err := unix.Statfs(dir, &st)
	return err != nil || st.Type == unix.TMPFS_MAGIC || uint32(st.Type) == unix.RAMFS_MAGIC
}
