package boltfile

import (
	"runtime/debug"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/base/sysmem"
)

// cachedShare is the divisor that gives the size of the largest file that is expected to fit into the page cache: with
// 4, a quarter of the memory.
const cachedShare = 4

// AdviseReads tells the kernel how much to read when a page of tx's file is not in the page cache. If the file fits
// into memory easily, the kernel reads the surrounding pages too, so that random reads warm the cache quickly.
// Otherwise it reads single pages, which is bbolt's default. Call AdviseReads again when the file has grown.
func AdviseReads(tx *bbolt.Tx) {
	advice := unix.MADV_RANDOM
	if uint64(tx.Size()) <= min(sysmem.Total(), uint64(debug.SetMemoryLimit(-1)))/cachedShare {
		advice = unix.MADV_NORMAL
	}
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, tx.DB().Info().Data, uintptr(tx.Size()), uintptr(advice))
}
