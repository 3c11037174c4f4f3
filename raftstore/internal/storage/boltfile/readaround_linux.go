package boltfile

import (
	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
)

// AdviseReads tells the kernel how much to read when a page of tx's file is not in the page cache. If the file fits
// into memory easily, the kernel reads the surrounding pages too, so that random reads warm the cache quickly.
// Otherwise it reads single pages, which is bbolt's default. Call AdviseReads again when the file has grown.
func AdviseReads(tx *bbolt.Tx) {
	advice := unix.MADV_RANDOM
	if fitsInCache(tx.Size()) {
		advice = unix.MADV_NORMAL
	}
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, tx.DB().Info().Data, uintptr(tx.Size()), uintptr(advice))
}
