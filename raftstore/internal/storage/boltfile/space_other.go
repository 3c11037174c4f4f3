//go:build !linux

package boltfile

// AddressSpace returns 0, because the process's address space limit is not checked on this platform.
func AddressSpace() int64 { return 0 }
