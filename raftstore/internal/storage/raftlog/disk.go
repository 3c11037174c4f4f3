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

	"github.com/distcache/distcache/raftstore/internal/format/checksum"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// Files are the files of an open log, as packages boltlog and walfile implement them. Entries are stored in order. Get
// of a missing key gives nil.
type Files interface {
	raft.LogStore
	Set(key, value []byte) error
	Get(key []byte) ([]byte, error)
	io.Closer
}

// A disk adds a CRC-32C to each log entry, behind its extensions, and to each value kept beside the log, because
// neither library detects a changed byte in an entry that it reads. Data that can't be read, or differ from what was
// stored, are ErrDamaged.
//
// Writes are timed. Raft itself waits for a hung disk for ever (hashicorp/raft#503): the node would neither work nor be
// replaced. An error of the disk ends the node.
type disk struct {
	opts    Options
	swap    sync.RWMutex // held for writing by renew
	files   Files
	path    string // of the file, or directory, for messages
	timeout time.Duration
	fail    func(error)
	wrote   func(bytes int, took time.Duration)

	latency latencyEWMA
	began   atomic.Pointer[time.Time] // when the write under way began; nil: none is under way
	started atomic.Bool               // Raft has started, and has read the log
	broken  atomic.Pointer[error]     // the first write error, or the first damage that was read
	stop    chan struct{}
	closing sync.Once
	done    chan struct{} // closed when the goroutine that watches the writes has ended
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

// Close closes the files, once.
func (d *disk) Close() (err error) {
	d.closing.Do(func() {
		close(d.stop)
		<-d.done
		d.swap.Lock()
		defer d.swap.Unlock()
		err = d.files.Close()
	})
	return err
}

// watchTicks is how often a write is looked at before it counts as hung.
const watchTicks = 10

func (d *disk) watch() {
	defer close(d.done)
	t := time.NewTicker(d.timeout / watchTicks)
	defer t.Stop()
	for h := (hangDetector{}); ; {
		select {
		case <-d.stop:
			return
		case <-t.C:
		}
		if began := d.began.Load(); h.observe(began) {
			d.fail(fmt.Errorf("%w: a write to the log has not ended after %s", ErrDisk,
				time.Since(*began).Round(time.Second)))
			return
		}
	}
}

// A hang is a write that does not end. A write counts as hung after watchTicks looks, not after a time: a suspended
// process would find every write too old.
type hangDetector struct {
	write *time.Time // when it began, which tells it from others
	times int
}

// sees takes note of the write under way, if any, and tells whether it counts as hung.
func (h *hangDetector) observe(write *time.Time) bool {
	if write != h.write {
		h.write, h.times = write, 0
	}
	h.times++
	return write != nil && h.times > watchTicks
}

// timed runs a write. bytes is the size of its entries. Only one write runs at a time. After an error nothing more is
// written: what the files hold is known again when they are opened.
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

// A pace is how long writes take lately.
type latencyEWMA struct {
	mu      sync.Mutex
	average time.Duration
	last    time.Time // when the last one ended
}

const (
	latencyWeight = 4                // one of so many parts of the average is the last write
	latencyTTL    = 10 * time.Second // for how long it is true without another write
)

func (p *latencyEWMA) observe(began, ended time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if ended.Sub(p.last) > latencyTTL {
		p.average = 0
	}
	p.average += (ended.Sub(began) - p.average) / latencyWeight
	p.last = ended
}

func (p *latencyEWMA) value(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.last) > latencyTTL {
		return 0
	}
	return p.average
}

// writeTime is how long a write takes lately, on average, or how long the one under way has taken if that is more. It
// is 0 when there was none for a while.
func (d *disk) writeTime() time.Duration {
	took := d.latency.value(time.Now())
	if began := d.began.Load(); began != nil {
		took = max(took, time.Since(*began))
	}
	return took
}

// breaks ends the node for an error of the disk, unless the log is being closed.
func (d *disk) markBroken(err error) {
	d.broken.CompareAndSwap(nil, &err)
	select {
	case <-d.stop:
	default:
		d.fail(err)
	}
}

// why is the first error of the disk, nil when there was none.
func (d *disk) brokenErr() error {
	if err := d.broken.Load(); err != nil {
		return *err
	}
	return nil
}

// exitRaftGoroutine ends the calling goroutine, which is one of Raft's: Raft would panic if the error were returned to it. The
// goroutine ends rather than blocks, because closing the node waits for it. While Raft is being started it runs in the
// goroutine of its caller, which recovers from the panic; exitRaftGoroutine then does nothing.
func (d *disk) exitRaftGoroutine() {
	if d.started.Load() {
		runtime.Goexit()
	}
}

// unreadable turns a library's read error into ErrDamaged. A nil error stays nil, and an error that says that the entry
// or value is missing stays as it is.
func (d *disk) unreadable(err error, what string, args ...any) error {
	if err == nil || errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	return fmt.Errorf("%w: %s: %s can't be read: %w", ErrDamaged, d.path, fmt.Sprintf(what, args...), err)
}

func (d *disk) corrupt(what string, args ...any) error {
	return fmt.Errorf("%w: %s: %s is not as it was written", ErrDamaged, d.path, fmt.Sprintf(what, args...))
}

// use calls the files. A block of a mapped one that the disk can't read is an error.
func (d *disk) withFiles(f func(Files) error) error {
	d.swap.RLock()
	defer d.swap.RUnlock()
	return boltfile.Mapped(func() error { return f(d.files) })
}

// FirstIndex is the index of the oldest entry, 0 when there is none.
func (d *disk) FirstIndex() (index uint64, err error) {
	err = d.withFiles(func(f Files) (err error) {
		index, err = f.FirstIndex()
		return err
	})
	return index, d.unreadable(err, "the first index")
}

// LastIndex is the index of the newest entry, 0 when there is none.
func (d *disk) LastIndex() (index uint64, err error) {
	err = d.withFiles(func(f Files) (err error) {
		index, err = f.LastIndex()
		return err
	})
	return index, d.unreadable(err, "the last index")
}

// head encodes the fields of an entry that matter to Raft, without its data. AppendedAt does not matter.
func checksumHeader(e *raft.Log) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 17), e.Index)
	b = binary.BigEndian.AppendUint64(b, e.Term)
	return append(b, byte(e.Type))
}

// StoreLogs stores entries and syncs them. It stores copies with checksums and leaves es unchanged: Raft keeps these
// entries and sends them to other nodes.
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

// DeleteRange deletes entries. An error at the end of the log ends the node: raft-wal would take the file that it could
// not finish for finished the next time. The front can be deleted later.
func (d *disk) DeleteRange(first, last uint64) error {
	if err := d.brokenErr(); err != nil {
		return err
	}
	end, err := d.LastIndex()
	if err == nil {
		err = d.withFiles(func(f Files) error { return f.DeleteRange(first, last) })
	}
	if err != nil && last >= end {
		err = fmt.Errorf("%w: delete entries at the end of the log: %w", ErrDisk, err)
		d.markBroken(err)
	}
	return err
}

// GetLog reads an entry. A damaged entry ends the node, because a leader would send the damage to others.
func (d *disk) GetLog(index uint64, e *raft.Log) error {
	err := d.read(index, e)
	if errors.Is(err, ErrDisk) {
		d.markBroken(err)
		d.exitRaftGoroutine()
	}
	return err
}

// read reads an entry. The error is raft.ErrLogNotFound when the entry is missing, and otherwise ErrDamaged.
func (d *disk) read(index uint64, e *raft.Log) error {
	err := d.readAny(index, e)
	if errors.Is(err, ErrDisk) { // its place may have been used again while it was read
		if first, missing := d.FirstIndex(); missing == nil && index < first {
			return raft.ErrLogNotFound
		}
	}
	return err
}

// readAny reads an entry that may be deleted meanwhile. It reads into a fresh raft.Log, since decoding would overwrite
// the bytes of e, which may belong to an entry that is still in use.
func (d *disk) readAny(index uint64, e *raft.Log) error {
	var found raft.Log
	if err := d.withFiles(func(f Files) error { return f.GetLog(index, &found) }); err != nil {
		return d.unreadable(err, "log entry %d", index)
	}
	extensions, ok := checksum.Cut(found.Extensions, checksumHeader(&found), found.Data)
	if !ok || found.Index != index {
		return d.corrupt("log entry %d", index)
	}
	found.Extensions = extensions
	*e = found
	return nil
}

// Set stores a value and syncs it.
func (d *disk) Set(key, value []byte) error {
	return d.timed(0, func() error {
		return d.withFiles(func(f Files) error { return f.Set(key, checksum.Append(slices.Clip(value), key)) })
	})
}

// Get reads a value, nil when there is none. An error is ErrDamaged.
func (d *disk) Get(key []byte) (v []byte, err error) {
	err = d.withFiles(func(f Files) (err error) {
		v, err = f.Get(key)
		return err
	})
	if err != nil || v == nil {
		return nil, d.unreadable(err, "the %s beside the log", key)
	}
	value, ok := checksum.Cut(v, key)
	if !ok {
		return nil, d.corrupt("the %s beside the log", key)
	}
	return value, nil
}

// term is the node's current term, 0 when none was stored.
func (d *disk) term() (uint64, error) {
	return d.GetUint64([]byte("CurrentTerm"))
}

// GetUint64 reads a number, 0 when there is none.
func (d *disk) GetUint64(key []byte) (uint64, error) {
	v, err := d.Get(key)
	switch {
	case err != nil || v == nil:
		return 0, err
	case len(v) != 8:
		return 0, d.corrupt("the %s beside the log", key)
	}
	return binary.BigEndian.Uint64(v), nil
}
