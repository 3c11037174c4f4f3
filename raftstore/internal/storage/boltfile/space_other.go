//go:build !linux

package boltfile

// AddressSpace is the most address space that this process may have, 0 if that is not limited, or not known.
func AddressSpace() int64 { return 0 }
