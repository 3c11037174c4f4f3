package seal

import (
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// newSecret makes room for keys outside the Go heap, which does not move them or leave copies behind. The page is not
// swapped and not dumped. The error is why the system does not allow that; there is room all the same.
func newSecret() (*secret, error) {
	page, err := unix.Mmap(-1, 0, int(unsafe.Sizeof(secret{})), unix.PROT_READ|unix.PROT_WRITE,
		unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return new(secret), fmt.Errorf("map a page: %w", err)
	}
	err = unix.Madvise(page, unix.MADV_DONTDUMP)
	if locked := unix.Mlock(page); locked != nil {
		err = fmt.Errorf("lock a page in memory: %w", locked)
	}
	return (*secret)(unsafe.Pointer(unsafe.SliceData(page))), err
}

// free gives the page back. Nobody may use the keys any more.
func (s *secret) free() {
	page := unsafe.Slice((*byte)(unsafe.Pointer(s)), int(unsafe.Sizeof(*s)))
	_ = unix.Munmap(page[:len(page):len(page)])
}
