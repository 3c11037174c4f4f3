package syscallfault

import (
	"fmt"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// A Call is a kind of file system call.
type Call string

// These are the kinds of call that can fail.
const (
	Chmod     Call = "chmod"
	Close     Call = "close"
	Create    Call = "create" // Create is an open that creates its file.
	Fallocate Call = "fallocate"
	Fchown    Call = "fchown"
	Fdatasync Call = "fdatasync"
	Flock     Call = "flock"
	Fstat     Call = "fstat"
	Fsync     Call = "fsync"
	Ftruncate Call = "ftruncate"
	Getdents  Call = "getdents"
	Lseek     Call = "lseek"
	Mkdir     Call = "mkdir"
	Mmap      Call = "mmap"
	Open      Call = "open"
	Pread     Call = "pread"
	Pwrite    Call = "pwrite"
	Read      Call = "read"
	Rename    Call = "rename"
	Stat      Call = "stat"
	Statfs    Call = "statfs"
	Unlink    Call = "unlink" // Unlink also stands for the removal of a directory.
	Write     Call = "write"
)

// Syncs reports whether c is fsync or fdatasync.
func (c Call) Syncs() bool { return c == Fsync || c == Fdatasync }

// Writes reports whether c is write or pwrite.
func (c Call) Writes() bool { return c == Write || c == Pwrite }

// NeedsSpace reports whether c can fail because the disk is full.
func (c Call) NeedsSpace() bool {
	return c.Syncs() || c.Writes() || slices.Contains([]Call{Create, Fallocate, Ftruncate, Mkdir, Rename}, c)
}

// A Point is the Nth call of one kind on one file, counted from 1 over all threads and processes. It is more repeatable
// than the Nth call overall.
type Point struct {
	Call Call
	// File is a path relative to the disk's root. "N" replaces a sequence number or a random part of a name, and a file
	// that has been removed ends with "~".
	File string
	N    int
}

// A Mode says what happens at and after the point of a fault.
type Mode string

const (
	// Once fails only the call at the point.
	Once Mode = "once"
	// Lasting also fails each later call that can return the error, on any file, for about a second.
	Lasting Mode = "lasting"
	// Cut fails one fsync, and cuts the power as the next fsync of that file ends.
	Cut Mode = "cut"
	// Short lets a write store only its first half, and then fails the next write to that file.
	Short Mode = "short"
)

// A Fault says which call fails, and how. The zero Fault fails nothing.
type Fault struct {
	Point
	Errno syscall.Errno
	Mode  Mode
}

// String returns f in the form that ParseFault reads, such as "fsync n1/state.db 2 EIO once".
func (f Fault) String() string {
	return fmt.Sprintf("%s %s %d %s %s", f.Call, f.File, f.N, unix.ErrnoName(f.Errno), f.Mode)
}

// ParseFault is the inverse of Fault.String.
func ParseFault(text string) (Fault, error) {
	var f Fault
	var errno string
	_, err := fmt.Sscan(text, &f.Call, &f.File, &f.N, &errno, &f.Mode)
	f.Errno = map[string]syscall.Errno{"EIO": syscall.EIO, "ENOSPC": syscall.ENOSPC}[errno]
	if err != nil || f.N < 1 || f.String() != text || !slices.Contains(f.Point.Faults(), f) {
		return Fault{}, fmt.Errorf("%q is not CALL FILE N EIO|ENOSPC once|lasting|cut|short, "+
			"or that call cannot fail in that way", text)
	}
	return f, nil
}

// Faults returns all ways in which the call at p can fail.
func (p Point) Faults() []Fault {
	faults := []Fault{{p, syscall.EIO, Once}, {p, syscall.EIO, Lasting}}
	if p.Call.NeedsSpace() {
		faults = append(faults, Fault{p, syscall.ENOSPC, Once}, Fault{p, syscall.ENOSPC, Lasting})
	}
	if p.Call.Syncs() { // After EIO, a node nearly always stops before its next fsync.
		faults = append(faults, Fault{p, syscall.ENOSPC, Cut})
	}
	if p.Call.Writes() {
		faults = append(faults, Fault{p, syscall.EIO, Short}, Fault{p, syscall.ENOSPC, Short})
	}
	return faults
}
