package seal

import (
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// newSecret allocates a secret outside the Go heap, so that the runtime leaves no copies of it, in a page that is
// excluded from swap and core dumps. If the system refuses that protection, newSecret returns a usable secret together
// with the error.
func newSecret() (*secret, error) {
	page, err := unix.Mmap(-1, 0, int(unsafe.Sizeof(secret{})), unix.PROT_READ|unix.PROT_WRITE,
		unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return new(secret), fmt.Errorf("cannot map a memory page for the encryption keys: %w", err)
	}
	err = unix.Madvise(page, unix.MADV_DONTDUMP)
	if locked := unix.Mlock(page); locked != nil {
		err = fmt.Errorf("cannot lock the encryption keys in memory: %w", locked)
	}
	return (*secret)(unsafe.Pointer(unsafe.SliceData(page))), err
}

// free unmaps the page that holds s. s must not be used afterwards.
func (s *secret) free() {
	page := unsafe.Slice((*byte)(unsafe.Pointer(s)), int(unsafe.Sizeof(*s)))
	_ = unix.Munmap(page[:len(page):len(page)])
}
