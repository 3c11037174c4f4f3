//go:build linux && amd64

package syscallfault

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/seccomp"
)

const (
	// diskBytes is the size that a Disk reports. Its free space is fixed too, so that other users of the real file
	// system do not influence the programs.
	diskBytes = 64 << 30
	// lastingTime is how long a lasting fault lasts. A node retries a failed flush twice in that time.
	lastingTime = 1200 * time.Millisecond
)

// A Disk is a directory in which one fault can happen. It is safe for concurrent use.
type Disk struct {
	root    string
	fault   Fault
	lasts   time.Duration // lasts is how long a fault of the mode Lasting lasts.
	serving sync.WaitGroup

	mu        sync.Mutex
	listeners []*os.File
	err       error // err is the first failure of the Disk itself.
	free      int64
	isArmed   bool
	counts    map[Point]int // counts holds the number of calls of each kind on each file. N is 0 in its keys.
	calls     []Point
	failedAt  time.Time // failedAt is when the fault's point was reached.
	// isPending is true from the fault's point until the second step of the modes Cut and Short.
	isPending     bool
	isOff         bool // isOff is true from a power cut until the reboot.
	hasFailedSync bool
	pages         pageCache
	names         *nameJournal
}

// New returns a Disk for the files below root, which must be an absolute path without symbolic links. attic is an empty
// directory on the same file system, for the Disk's own use. The caller must close the Disk.
func New(root, attic string, fault Fault) *Disk {
	return &Disk{root: root, fault: fault, lasts: lastingTime, free: diskBytes / 2, counts: map[Point]int{},
		pages: pageCache{}, names: newNameJournal(attic)}
}

// Attach puts the processes that the calling thread starts from now on under the Disk's control. The caller must have
// locked its goroutine to the thread, and must never unlock it; see procs.Process.Prepare.
func (d *Disk) Attach() error {
	listener, err := seccomp.Install(filterRules())
	if err != nil {
		return err
	}
	d.serving.Go(func() {
		defer listener.Close()
		err := seccomp.Serve(listener, d.respond)
		d.mu.Lock()
		defer d.mu.Unlock()
		d.err = cmp.Or(d.err, err)
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	d.listeners = append(d.listeners, listener)
	return nil
}

// Close releases the Disk after its processes have exited. It returns an error if the Disk could not follow a call.
func (d *Disk) Close() error {
	d.mu.Lock()
	listeners := d.listeners
	d.mu.Unlock()
	for _, listener := range listeners {
		listener.Close()
	}
	d.serving.Wait()
	d.pages.close()
	return d.err
}

// ReportFree sets the free space in bytes that statfs reports.
func (d *Disk) ReportFree(bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.free = bytes
}

// Arm starts counting calls, and allows the fault.
func (d *Disk) Arm() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isArmed = true
}

// Heal stops counting and failing calls. The power cut of the mode Cut can still follow.
func (d *Disk) Heal() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isArmed = false
}

// Calls returns the calls that have been counted, in order.
func (d *Disk) Calls() []Point {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.calls)
}

// HasFailed reports whether the fault's point has been reached.
func (d *Disk) HasFailed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.failedAt.IsZero()
}

// HasFailedSync reports whether any fsync has failed.
func (d *Disk) HasFailedSync() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.hasFailedSync
}

// Reboot changes the files to what a power cut leaves of them. The Disk's processes must have exited.
func (d *Disk) Reboot() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isOff, d.isPending = false, false
	return errors.Join(d.pages.revert(), d.names.revert())
}

// respond decides the outcome of one system call.
func (d *Disk) respond(n *seccomp.Notification) seccomp.Response {
	r, err := decode(n)
	isOnDisk := r.path == d.root || strings.HasPrefix(r.path, d.root+"/")
	d.mu.Lock()
	defer d.mu.Unlock()
	outcome := seccomp.Proceed
	if err == nil && isOnDisk && !r.isFutile() {
		outcome, err = d.execute(r, d.inject(r))
	}
	// The caller may have been killed, or may have passed a descriptor that is not open.
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ESRCH) && !isExiting(n.Thread) {
		d.err = cmp.Or(d.err, fmt.Errorf("cannot follow the call %s of %q: %w", r.call, r.path, err))
	}
	return outcome
}

// isExiting reports whether a thread has ended, or has released its memory in order to end.
func isExiting(thread uint32) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", thread))
	return err != nil || !strings.Contains(string(status), "\nVmSize:")
}

// An injection is what the fault does to one call.
type injection int

const (
	nothing injection = iota
	fail
	shorten
	cutPower // The call succeeds, but its caller never learns that.
)

// variableName matches the sequence numbers of WAL segments, and the random parts of the names of temporary files.
var variableName = regexp.MustCompile(`\d{20}-[0-9a-f]{16}|\d{6,}|[A-Z2-7]{8,}`)

// fileOf returns the Point.File of path.
func (d *Disk) fileOf(path string) string {
	relative, _ := filepath.Rel(d.root, path) // Both paths are absolute.
	return strings.Replace(variableName.ReplaceAllString(relative, "N"), " (deleted)", "~", 1)
}

// inject counts r, and returns what the fault does to it.
func (d *Disk) inject(r request) injection {
	f, point := d.fault, Point{Call: r.call, File: d.fileOf(r.path)}
	isFollowUp := d.isPending && point.File == f.File
	if isFollowUp && f.Mode == Cut && r.call.Syncs() {
		d.isPending = false
		return cutPower
	}
	if !d.isArmed {
		return nothing
	}
	d.counts[point]++
	point.N = d.counts[point]
	d.calls = append(d.calls, point)
	canFail := r.call != Close && (f.Errno == unix.EIO || r.call.NeedsSpace())
	switch {
	case point == f.Point:
		d.failedAt, d.isPending = time.Now(), true
		if f.Mode == Short && r.Args[2] > 1 {
			return shorten
		}
		return fail
	case isFollowUp && f.Mode == Short && r.call.Writes():
		d.isPending = false
		return fail
	case f.Mode == Lasting && canFail && time.Since(d.failedAt) < d.lasts:
		return fail
	}
	return nothing
}

// execute updates the model with r, and returns the response to r.
func (d *Disk) execute(r request, injected injection) (seccomp.Response, error) {
	if d.isOff {
		return seccomp.Result(0, unix.EIO), unix.Kill(int(r.Thread), unix.SIGKILL)
	}
	switch injected {
	case fail:
		return seccomp.Result(0, d.fault.Errno), d.noteFailure(r)
	case shorten:
		half := int(r.Args[2] / 2)
		if err := d.noteWrite(r, int64(half)); err != nil {
			return seccomp.Proceed, err
		}
		written, err := r.writePart(half)
		return seccomp.Result(written, err), err
	case cutPower:
		d.isOff = true
		err := d.noteSync(r, false)
		return seccomp.Proceed, errors.Join(err, unix.Kill(int(r.Thread), unix.SIGKILL))
	}
	return d.succeed(r)
}

// noteFailure updates the model with the failure of r.
func (d *Disk) noteFailure(r request) error {
	switch {
	case r.call.Syncs():
		d.hasFailedSync = true
		return d.noteSync(r, true)
	case r.call == Open && isDirectory(r.path): // The caller may have wanted to fsync the directory.
		d.names.atRisk[r.path] = true
	case r.call == Close: // Linux releases a descriptor even if close fails. Here it stays open, but loses its lock.
		return r.unlock()
	}
	return nil
}

// succeed is like execute, for a call that the fault does not affect.
func (d *Disk) succeed(r request) (seccomp.Response, error) {
	switch r.call {
	case Statfs:
		return seccomp.Result(0, nil), r.reportSpace(d.free, diskBytes)
	case Unlink:
		return seccomp.Result(0, d.names.remove(r.path, int(r.Args[2]))), nil
	case Rename:
		to, err := r.pathAt(int32(r.Args[2]), r.Args[3])
		if err != nil {
			return seccomp.Proceed, err
		}
		var flags uint
		if r.Number == unix.SYS_RENAMEAT2 {
			flags = uint(r.Args[4])
		}
		return seccomp.Result(0, d.names.rename(r.path, to, flags)), nil
	case Create:
		d.names.beforeCreate(r.path)
	case Open:
		if r.Args[2]&unix.O_TRUNC != 0 {
			return seccomp.Proceed, d.noteTruncation(r.path, 0)
		}
	case Ftruncate:
		return seccomp.Proceed, d.noteTruncation(r.link(), int64(r.Args[1]))
	case Write, Pwrite:
		return seccomp.Proceed, d.noteWrite(r, int64(r.Args[2]))
	case Fsync, Fdatasync:
		return seccomp.Proceed, d.noteSync(r, false)
	}
	return seccomp.Proceed, nil
}

// noteWrite records that the write r is about to change length bytes. To save time, it ignores writes before the fault,
// unless the fault is an fsync of their file.
func (d *Disk) noteWrite(r request, length int64) error {
	mayFailToSync := d.fault.Call.Syncs() && d.fault.File == d.fileOf(r.path)
	if d.failedAt.IsZero() && !mayFailToSync {
		return nil
	}
	offset, err := r.writeOffset()
	if err != nil {
		return err
	}
	f, err := d.pages.find(r.link())
	if err != nil {
		return err
	}
	return f.beforeWrite(offset, length)
}

func (d *Disk) noteTruncation(path string, size int64) error {
	f, err := d.pages.find(path)
	if err == nil {
		f.truncate(size)
	}
	return err
}

func (d *Disk) noteSync(r request, hasFailed bool) error {
	switch {
	case !isDirectory(r.path):
		f, err := d.pages.find(r.link())
		if err != nil {
			return err
		}
		f.sync(hasFailed)
	case hasFailed:
		d.names.atRisk[r.path] = true
	default:
		d.names.sync(r.path)
	}
	return nil
}
