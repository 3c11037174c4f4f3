package boltfile

import (
	"bufio"
	"fmt"
	"os"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
)

// populate prefaults all pages of a mapping, which is faster than faulting them in one by one. It is only an
// optimization, and has no effect on kernels before 5.14.
func populate(mapped []byte) { _ = unix.Madvise(mapped, unix.MADV_POPULATE_READ) }

// unmap drops the first size bytes of db's mapping from the process's page tables. The pages are faulted in again on
// the next read.
func unmap(db *bbolt.DB, size int64) {
	if at := db.Info().Data; at != 0 {
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, at, uintptr(size), unix.MADV_DONTNEED)
	}
}

// willNeed asks the kernel to start reading size bytes of a mapped file, beginning at address.
func willNeed(address, size uintptr) {
	// One call reads no more than the disk's largest request or its read-ahead, and ignores the rest.
	for at := uintptr(0); at < size; at += requestBytes {
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, address+at, min(requestBytes, size-at), unix.MADV_WILLNEED)
	}
}

// fileOffset returns the file offset that corresponds to an address in a memory-mapped file, or -1 if it cannot be
// determined.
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
		_, err := fmt.Sscanf(lines.Text(), "%x-%x %s %x", &begin, &end, &mode, &offset)
		if err == nil && begin <= address && address < end {
			return offset + int64(address-begin)
		}
	}
	return -1
}
