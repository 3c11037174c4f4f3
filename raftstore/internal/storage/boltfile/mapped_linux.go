package boltfile

import (
	"bufio"
	"fmt"
	"os"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
)

// populate maps all pages in one go, which is quicker than one by one. Kernels before 5.14 don't; nothing depends on
// it.
func populate(mapped []byte) { _ = unix.Madvise(mapped, unix.MADV_POPULATE_READ) }

// unmap takes a file's pages out of the process's memory, until they are read again.
func unmap(db *bbolt.DB, size int64) {
	if at := db.Info().Data; at != 0 {
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, at, uintptr(size), unix.MADV_DONTNEED)
	}
}

// fileOffset gives the place in its file of an address of mapped memory, -1 if that can't be told.
func fileOffset(address uintptr) int64 {
	f, err := os.Open("/proc/self/maps")
	if err != nil {
		return -1
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		var begin, end uintptr
		var mode string
		var offset int64
		if _, err := fmt.Sscanf(lines.Text(), "%x-%x %s %x", &begin, &end, &mode, &offset); err == nil &&
			begin <= address && address < end {
			return offset + int64(address-begin)
		}
	}
	return -1
}
