//go:build linux && amd64

package syscallfault

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/seccomp"
)

// descriptorCalls holds the system calls that name their file by a descriptor, and pathCalls those that name it by a
// path. Go's standard library uses no older variants, such as open instead of openat.
var (
	descriptorCalls = map[int32]Call{
		unix.SYS_CLOSE: Close, unix.SYS_FALLOCATE: Fallocate, unix.SYS_FCHMOD: Chmod, unix.SYS_FCHOWN: Fchown,
		unix.SYS_FDATASYNC: Fdatasync, unix.SYS_FLOCK: Flock, unix.SYS_FSTAT: Fstat, unix.SYS_FSYNC: Fsync,
		unix.SYS_FTRUNCATE: Ftruncate, unix.SYS_GETDENTS64: Getdents, unix.SYS_LSEEK: Lseek, unix.SYS_MMAP: Mmap,
		unix.SYS_PREAD64: Pread, unix.SYS_PWRITE64: Pwrite, unix.SYS_READ: Read, unix.SYS_WRITE: Write,
	}
	pathCalls = map[int32]Call{
		unix.SYS_FCHMODAT: Chmod, unix.SYS_FCHOWNAT: Fchown, unix.SYS_MKDIRAT: Mkdir, unix.SYS_NEWFSTATAT: Stat,
		unix.SYS_OPENAT: Open, unix.SYS_RENAMEAT: Rename, unix.SYS_RENAMEAT2: Rename, unix.SYS_STATFS: Statfs,
		unix.SYS_UNLINKAT: Unlink,
	}
)

// filterRules selects those calls, except for anonymous memory mappings. Go's runtime makes them while it holds locks.
func filterRules() (rules []seccomp.Rule) {
	for _, calls := range []map[int32]Call{descriptorCalls, pathCalls} {
		for number, call := range calls {
			rule := seccomp.Rule{Number: number}
			if call == Mmap {
				rule.UnlessFlag = unix.MAP_ANONYMOUS
			}
			rules = append(rules, rule)
		}
	}
	return rules
}

// A request is a decoded system call, whose thread is waiting.
type request struct {
	*seccomp.Notification
	call Call
	path string // path is absolute, unless the file is a socket or a pipe.
	fd   int32  // fd is the file's descriptor, for one of the descriptorCalls.
}

// decode finds the kind and the file of the call n.
func decode(n *seccomp.Notification) (r request, err error) {
	r = request{Notification: n, call: pathCalls[n.Number], fd: int32(n.Args[0])}
	switch {
	case r.call == Statfs:
		r.path, err = r.pathAt(unix.AT_FDCWD, n.Args[0])
	case r.call != "":
		r.path, err = r.pathAt(int32(n.Args[0]), n.Args[1])
	default:
		r.call = descriptorCalls[n.Number]
		if r.call == Mmap {
			r.fd = int32(n.Args[4])
		}
		r.path, err = os.Readlink(r.link())
	}
	if r.call == Open && n.Args[2]&unix.O_CREAT != 0 && !exists(r.path) {
		r.call = Create
	}
	return r, err
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func isDirectory(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.IsDir()
}

// isFutile reports whether r fails on a healthy disk too, because there is nothing to remove or to create. For example,
// os.Remove tries to remove each path both as a file and as a directory.
func (r request) isFutile() bool {
	if r.call == Unlink {
		wantsDirectory := r.Args[2]&unix.AT_REMOVEDIR != 0
		return !exists(r.path) || isDirectory(r.path) != wantsDirectory
	}
	return r.call == Mkdir && exists(r.path) || r.call == Rename && !exists(r.path)
}

// link returns a path that leads to the open file, even if the file has been removed.
func (r request) link() string { return fmt.Sprintf("/proc/%d/fd/%d", r.Thread, r.fd) }

// pathAt returns the absolute form of the path that is at address in the caller's memory, and is relative to the
// caller's descriptor directory.
func (r request) pathAt(directory int32, address uint64) (string, error) {
	name := make([]byte, unix.PathMax)
	if err := r.readMemory(name, address); err != nil {
		return "", err
	}
	name, _, _ = bytes.Cut(name, []byte{0})
	if bytes.HasPrefix(name, []byte("/")) {
		return filepath.Clean(string(name)), nil
	}
	link := fmt.Sprintf("/proc/%d/fd/%d", r.Thread, directory)
	if directory == unix.AT_FDCWD {
		link = fmt.Sprintf("/proc/%d/cwd", r.Thread)
	}
	base, err := os.Readlink(link)
	return filepath.Join(base, string(name)), err
}

// readMemory fills b from the caller's memory, up to the end of the mapping.
func (r request) readMemory(b []byte, address uint64) error {
	_, err := unix.ProcessVMReadv(int(r.Thread), []unix.Iovec{{Base: &b[0], Len: uint64(len(b))}},
		[]unix.RemoteIovec{{Base: uintptr(address), Len: len(b)}}, 0)
	return err
}

// writeOffset returns the file offset at which the write r begins.
func (r request) writeOffset() (offset int64, err error) {
	if r.call == Pwrite {
		return int64(r.Args[3]), nil
	}
	info, err := os.ReadFile(fmt.Sprintf("/proc/%d/fdinfo/%d", r.Thread, r.fd))
	if err == nil {
		_, err = fmt.Sscanf(string(info), "pos: %d", &offset)
	}
	return offset, err
}

// writePart executes the write r for the caller, but only for its first n bytes.
func (r request) writePart(n int) (written int, err error) {
	data := make([]byte, n)
	if err := r.readMemory(data, r.Args[1]); err != nil {
		return 0, err
	}
	fd, err := r.duplicate()
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	if r.call == Pwrite {
		return unix.Pwrite(fd, data, int64(r.Args[3]))
	}
	return unix.Write(fd, data)
}

// unlock releases the flock of the caller's descriptor.
func (r request) unlock() error {
	fd, err := r.duplicate()
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.Flock(fd, unix.LOCK_UN)
}

// duplicate returns a descriptor that shares its file offset and its flock with the caller's descriptor.
func (r request) duplicate() (fd int, err error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", r.Thread))
	if err != nil {
		return 0, err
	}
	var pid int
	_, rest, _ := strings.Cut(string(status), "\nTgid:")
	if _, err := fmt.Sscan(rest, &pid); err != nil {
		return 0, err
	}
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(process)
	return unix.PidfdGetfd(process, int(r.fd), 0)
}

// reportSpace executes the statfs r for the caller. It describes a disk of size bytes, of which free bytes are free.
func (r request) reportSpace(free, size int64) error {
	st := unix.Statfs_t{Bsize: pageBytes, Frsize: pageBytes, Blocks: uint64(size / pageBytes),
		Bfree: uint64(free / pageBytes), Bavail: uint64(free / pageBytes)}
	const length = unsafe.Sizeof(st)
	local := []unix.Iovec{{Base: (*byte)(unsafe.Pointer(&st)), Len: uint64(length)}}
	remote := []unix.RemoteIovec{{Base: uintptr(r.Args[1]), Len: int(length)}}
	_, err := unix.ProcessVMWritev(int(r.Thread), local, remote, 0)
	return err
}
