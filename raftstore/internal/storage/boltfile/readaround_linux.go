package boltfile

import (
	"runtime/debug"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
)

// cachedShare is the divisor that gives the size of the largest file that is expected to fit into the page cache: with
// 4, a quarter of the memory.
const cachedShare = 4

// AdviseReads tells the kernel how much to read when a page of tx's file is not in the page cache. If the file fits
// into memory easily, the kernel reads the surrounding pages too, so that random reads warm the cache quickly.
// Otherwise it reads single pages, which is bbolt's default. Call AdviseReads again when the file has grown.
func AdviseReads(tx *bbolt.Tx) {
	var info unix.Sysinfo_t
	advice := unix.MADV_RANDOM
	if unix.Sysinfo(&info) == nil {
		memory := min(uint64(info.Totalram)*uint64(info.Unit), uint64(debug.SetMemoryLimit(-1)))
		if uint64(tx.Size()) <= memory/cachedShare {
			advice = unix.MADV_NORMAL
		}
	}
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, tx.DB().Info().Data, uintptr(tx.Size()), uintptr(advice))
}
