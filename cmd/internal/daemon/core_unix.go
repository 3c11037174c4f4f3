//go:build unix

package daemon

import "golang.org/x/sys/unix"

// NoCoreDumps disables core dumps, so that a crash does not write the process's memory to disk.
func NoCoreDumps() error { return unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{}) }
