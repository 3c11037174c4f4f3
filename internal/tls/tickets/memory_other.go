//go:build !linux

package tickets

// inMemory always returns true, because the file system type is not checked on this platform.
func inMemory(string) bool { return true }
