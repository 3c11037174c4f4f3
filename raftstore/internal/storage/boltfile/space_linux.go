package boltfile

import "golang.org/x/sys/unix"

// AddressSpace returns the process's address space limit (ulimit -v) in bytes, or 0 if there is none.
func AddressSpace() int64 {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_AS, &limit) != nil || limit.Cur > 1<<62 {
		return 0
	}
	return int64(limit.Cur)
}
