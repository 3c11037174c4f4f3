package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/base/sysmem"
	"github.com/distcache/distcache/internal/base/tick"
	"github.com/distcache/distcache/raftstore/internal/format/checksum"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// Files is the storage backend of an open log, implemented by packages boltlog and walfile. Entries are stored in index
// order. Get returns nil for a missing key.
type Files interface {
	raft.LogStore
	Set(key, value []byte) error
	Get(key []byte) ([]byte, error)
	io.Closer
}

// A disk wraps Files with checksums, a write timeout and fatal error handling.
//
// It appends a CRC-32C to the Extensions of each log entry and to each stable store value, because neither raft-boltdb
// nor raft-wal detects corruption on read. Unreadable or corrupt data is reported as ErrDamaged.
//
// A disk error or a write timeout stops the node. Raft alone would wait forever for a hung disk (hashicorp/raft#503),
// and the node would neither work nor be replaced.
type disk struct {
	opts    Options
	swap    sync.RWMutex // swap guards the files field. It is write-locked while the files are reopened or closed.
	files   Files
	path    string // path is the location of the log's file or directory.
	timeout time.Duration
	fail    func(error)
	wrote   func(bytes int, took time.Duration)
	// dispensable is the function from Log.OnUnreadable, or nil.
	dispensable func(index uint64, cause error) bool

	latency latencyEWMA
	began   atomic.Pointer[time.Time] // began is when the in-flight write started, or nil if there is none.
	started atomic.Bool               // started is set once Raft has read the log and is running.
	broken  atomic.Pointer[error]     // broken is the first write error or corruption error.
	stop    chan struct{}
	closing sync.Once
	done    chan struct{} // done is closed when the goroutine that detects hung writes has exited.
}

func openDisk(path string, opts Options) (*disk, error) {
	if opts.Fail == nil {
		opts.Fail = func(error) {}
	}
	if opts.Wrote == nil {
		opts.Wrote = func(int, time.Duration) {}
	}
	if opts.OpenFiles == nil {
		opts.OpenFiles = OpenFiles
	} else {
		opts.custom = true
	}
	f, err := opts.OpenFiles(path, opts)
	if err != nil {
		return nil, err
	}
	d := &disk{opts: opts, files: f, path: path, timeout: opts.DiskTimeout, fail: opts.Fail, wrote: opts.Wrote,
		stop: make(chan struct{}), done: make(chan struct{})}
	if d.timeout > 0 {
		go d.watch()
	} else {
		close(d.done)
	}
	return d, nil
}

// Close stops the write watchdog and closes the files. Further calls do nothing.
func (d *disk) Close() (err error) {
	d.closing.Do(func() {
		close(d.stop)
		<-d.done
		d.recordEnd()
		d.swap.Lock()
		defer d.swap.Unlock()
		err = d.files.Close()
	})
	return err
}

// watchTicks is the number of periodic checks that must find the same disk write in progress before it counts as hung.
const watchTicks = 10

func (d *disk) watch() {
	defer close(d.done)
	for h := (hangDetector{}); ; {
		select {
		case <-d.stop:
			return
		case <-tick.After(d.timeout / watchTicks):
		}
		if began := d.began.Load(); h.observe(began) {
			d.fail(fmt.Errorf("%w: raft log write timed out after %s", ErrDisk,
				time.Since(*began).Round(time.Second)))
			return
		}
	}
}

// A hangDetector detects a disk write that never completes. It counts watchdog ticks instead of elapsed time, so that a
// process that was suspended during a write does not mistake the pause for a hung disk.
type hangDetector struct {
	write *time.Time // write identifies the disk write being watched. It points to that write's start time.
	times int
}

// observe records one watchdog tick and reports whether the in-flight write counts as hung. write identifies that
// write, and is nil if there is none.
func (h *hangDetector) observe(write *time.Time) bool {
	if write != h.write {
		h.write, h.times = write, 0
	}
	h.times++
	return write != nil && h.times > watchTicks
}

// timed calls write under the watchdog and records its latency. bytes is the size of the entries being written. Only
// one write may run at a time. After a failed write the file contents are unknown until the log is reopened, so all
// later writes fail too.
func (d *disk) timed(bytes int, write func() error) error {
	if err := d.brokenErr(); err != nil {
		return err
	}
	began := time.Now()
	d.began.Store(&began)
	defer d.began.Store(nil)
	if err := write(); err != nil {
		if errors.Is(err, boltfile.ErrDamaged) {
			err = fmt.Errorf("%s: %w", d.path, err)
		}
		err = fmt.Errorf("%w: write to the log: %w", ErrDisk, err)
		d.markBroken(err)
		return err
	}
	d.latency.observe(began, time.Now())
	d.wrote(bytes, time.Since(began))
	return nil
}

// A latencyEWMA is an exponentially weighted moving average of disk write latency.
type latencyEWMA struct {
	mu      sync.Mutex
	average time.Duration
	last    time.Time // last is when the most recent write finished.
}

const (
	latencyWeight = 4                // each new sample contributes 1/latencyWeight of the average
	latencyTTL    = 10 * time.Second // the average resets to 0 after this long without a write
	// After latencyStale without a write, one fast write shows that the disk has recovered. The rare writes of an idle
	// cluster would otherwise take a minute to lower the average.
	latencyStale = 2 * time.Second
)

func (p *latencyEWMA) observe(began, ended time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if ended.Sub(p.last) > latencyTTL {
		p.average = 0
	}
	took := ended.Sub(began)
	if began.Sub(p.last) > latencyStale {
		p.average = min(p.average, took)
	}
	p.average += (took - p.average) / latencyWeight
	p.last = ended
}

// age returns the time since the most recent write finished.
func (p *latencyEWMA) age(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return now.Sub(p.last)
}

func (p *latencyEWMA) value(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.last) > latencyTTL {
		return 0
	}
	return p.average
}

// writeTime returns the average latency of recent writes, or the age of the in-flight write if that is greater. It
// returns 0 if there has been no write for latencyTTL.
func (d *disk) writeTime() time.Duration {
	took := d.latency.value(time.Now())
	if began := d.began.Load(); began != nil {
		took = max(took, time.Since(*began))
	}
	return took
}

// markBroken records the disk error err and stops the node by calling Options.Fail. It skips the call if the log is
// being closed.
func (d *disk) markBroken(err error) {
	d.broken.CompareAndSwap(nil, &err)
	select {
	case <-d.stop:
	default:
		d.fail(err)
	}
}

// brokenErr returns the first disk error, or nil if there has been none.
func (d *disk) brokenErr() error {
	if err := d.broken.Load(); err != nil {
		return *err
	}
	return nil
}

// exitRaftGoroutine terminates the calling Raft goroutine after a disk error, because Raft would panic if the error
// were returned to it. The goroutine exits instead of blocking, because closing the node waits for it.
//
// During Raft's startup exitRaftGoroutine does nothing: Raft then runs on its caller's goroutine, and that caller
// recovers from the panic.
func (d *disk) exitRaftGoroutine() {
	if d.started.Load() {
		runtime.Goexit()
	}
}

// unreadable wraps a read error from the storage library in ErrDamaged. what and args describe the item being read. nil
// and raft.ErrLogNotFound are returned unchanged.
func (d *disk) unreadable(err error, what string, args ...any) error {
	if err == nil || errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	return fmt.Errorf("%w: %s: cannot read %s, which is damaged: %w", ErrDamaged, d.path,
		fmt.Sprintf(what, args...), err)
}

func (d *disk) corrupt(what string, args ...any) error {
	return fmt.Errorf("%w: %s: %s is corrupt", ErrDamaged, d.path, fmt.Sprintf(what, args...))
}

// withFiles calls f with the open files. It converts a memory fault, caused by an unreadable block of a memory-mapped
// file, into an error.
func (d *disk) withFiles(f func(Files) error) error {
	d.swap.RLock()
	defer d.swap.RUnlock()
	return boltfile.Mapped(func() error { return f(d.files) })
}

// FirstIndex returns the index of the oldest entry on disk, or 0 if there is none.
func (d *disk) FirstIndex() (index uint64, err error) {
	err = d.withFiles(func(f Files) (err error) {
		index, err = f.FirstIndex()
		return err
	})
	return index, d.unreadable(err, "the first index")
}

// LastIndex returns the index of the newest entry on disk, or 0 if there is none.
func (d *disk) LastIndex() (index uint64, err error) {
	err = d.withFiles(func(f Files) (err error) {
		index, err = f.LastIndex()
		return err
	})
	return index, d.unreadable(err, "the last index")
}

// checksumHeader encodes the index, term and type of e as input to the entry's checksum. AppendedAt is left out because
// Raft's correctness does not depend on it.
func checksumHeader(e *raft.Log) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 17), e.Index)
	b = binary.BigEndian.AppendUint64(b, e.Term)
	return append(b, byte(e.Type))
}

// StoreLogs writes es to disk and fsyncs. It adds the checksums to copies of the entries, because Raft keeps the
// originals and sends them to other nodes.
func (d *disk) StoreLogs(es []*raft.Log) error {
	summed := make([]raft.Log, len(es))
	pointers := make([]*raft.Log, len(es))
	bytes := 0
	for i, e := range es {
		summed[i], pointers[i] = *e, &summed[i]
		summed[i].Extensions = checksum.Append(slices.Clip(e.Extensions), checksumHeader(e), e.Data)
		bytes += len(e.Data)
	}
	return d.timed(bytes, func() error {
		return d.withFiles(func(f Files) error { return f.StoreLogs(pointers) })
	})
}

// DeleteRange deletes the entries from first to last, inclusive. A failure to delete the oldest entries can be retried.
// A failure to delete the newest entries stops the node, because it can leave raft-wal's in-memory state out of step
// with its files.
func (d *disk) DeleteRange(first, last uint64) error {
	if err := d.brokenErr(); err != nil {
		return err
	}
	end, err := d.LastIndex()
	if err == nil && last >= end {
		err = d.forgetEnd()
	}
	if err == nil {
		err = d.withFiles(func(f Files) error { return f.DeleteRange(first, last) })
	}
	if err != nil && last >= end {
		err = fmt.Errorf("%w: cannot delete entries at the end of the log: %w", ErrDisk, err)
		d.markBroken(err)
	}
	return err
}

// GetLog reads the entry at index into e. A corrupt entry stops the node, because a leader would otherwise replicate
// the corruption. It counts as deleted instead if a snapshot covers it, or if d.dispensable says so.
func (d *disk) GetLog(index uint64, e *raft.Log) error {
	err := d.read(index, e)
	if err != nil && d.dispensable != nil && d.dispensable(index, err) {
		return raft.ErrLogNotFound
	}
	isCoveredDamage := errors.Is(err, ErrDisk) && d.opts.Covered != nil && index <= d.opts.Covered()
	if isCoveredDamage {
		return raft.ErrLogNotFound
	}
	if errors.Is(err, ErrDisk) {
		d.markBroken(err)
		d.exitRaftGoroutine()
	}
	return err
}

// read reads the entry at index into e. It returns raft.ErrLogNotFound if the entry is missing, and ErrDamaged for any
// other failure.
func (d *disk) read(index uint64, e *raft.Log) error {
	err := d.readAny(index, e)
	// An entry that was deleted and overwritten during the read looks corrupt. Report it as not found instead.
	if errors.Is(err, ErrDisk) {
		if first, missing := d.FirstIndex(); missing == nil && index < first {
			return raft.ErrLogNotFound
		}
	}
	return err
}

// readAny reads the entry at index into e and verifies its checksum. An entry that is being deleted may appear corrupt.
// readAny does not reuse e's byte slices, because other code may still be reading them.
func (d *disk) readAny(index uint64, e *raft.Log) error {
	var found raft.Log
	if err := d.withFiles(func(f Files) error { return f.GetLog(index, &found) }); err != nil {
		return d.unreadable(err, "log entry %d", index)
	}
	sysmem.AwaitCollector(len(found.Data)) // Raft reads several entries in a row, and decoding them leaves garbage.
	extensions, ok := checksum.Cut(found.Extensions, checksumHeader(&found), found.Data)
	if !ok || found.Index != index {
		return d.corrupt("log entry %d", index)
	}
	found.Extensions = extensions
	*e = found
	return nil
}

// Set stores value under key with a checksum, and fsyncs.
func (d *disk) Set(key, value []byte) error {
	return d.timed(0, func() error {
		return d.withFiles(func(f Files) error { return f.Set(key, checksum.Append(slices.Clip(value), key)) })
	})
}

// Get returns the value stored under key, or nil if there is none. An unreadable or corrupt value is reported as
// ErrDamaged.
func (d *disk) Get(key []byte) (v []byte, err error) {
	err = d.withFiles(func(f Files) (err error) {
		v, err = f.Get(key)
		return err
	})
	if err != nil || v == nil {
		return nil, d.unreadable(err, "the stored value of %s", key)
	}
	value, ok := checksum.Cut(v, key)
	if !ok {
		return nil, d.corrupt("the stored value of %s", key)
	}
	return value, nil
}

// term returns the node's current Raft term, or 0 if none has been stored.
func (d *disk) term() (uint64, error) {
	return d.GetUint64([]byte("CurrentTerm"))
}

// GetUint64 returns the number stored under key, or 0 if there is none.
func (d *disk) GetUint64(key []byte) (uint64, error) {
	v, err := d.Get(key)
	switch {
	case err != nil || v == nil:
		return 0, err
	case len(v) != 8:
		return 0, d.corrupt("the stored value of %s", key)
	}
	return binary.BigEndian.Uint64(v), nil
}
