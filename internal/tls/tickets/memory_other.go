//go:build !linux

package tickets

// inMemory can't be told here.
func inMemory(string) bool { return true }
