package boltfile

import "golang.org/x/sys/unix"

// AddressSpace is the most address space that this process may have, 0 if that is not limited (ulimit -v).
func AddressSpace() int64 {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_AS, &limit) != nil || limit.Cur > 1<<62 {
		return 0
	}
	return int64(limit.Cur)
}
