package state

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// Stream flushes the state and returns the size and a consistent copy of the state file, for use as a Raft snapshot.
// The copy includes everything applied before the call. On a full disk, Stream skips the flush; the file is then older,
// but still as new as any snapshot taken so far.
//
// Machine.Apply continues while the stream is read. The caller must close the stream. Closing the Machine aborts it.
func (m *Machine) Stream() (size int64, r io.ReadCloser, err error) {
	return m.stream(false, func(tx *bbolt.Tx, w io.Writer, checked func() error) error {
		n, err := tx.WriteTo(w)
		if errors.Is(err, unix.EIO) {
			err = fmt.Errorf("%s: %w", m.path, &boltfile.UnreadableError{At: n})
		}
		return cmp.Or(err, checked())
	})
}

// stream is like flushAndStream, but checks the state file while the function write runs.
func (m *Machine) stream(mustBeCurrent bool, write export) (size int64, r io.ReadCloser, err error) {
	return m.flushAndStream(mustBeCurrent, func(ctx context.Context, tx *bbolt.Tx, w io.Writer) error {
		return m.runExport(ctx, tx, w, write)
	})
}

// A streamFunc reads the state file in the transaction tx, and writes the bytes of a stream to w.
type streamFunc func(ctx context.Context, tx *bbolt.Tx, w io.Writer) error

// flushAndStream flushes the state and then calls the function write in one read transaction. It returns the state
// file's size and a reader for that function's output.
//
// A full disk can prevent the flush. That is an error if mustBeCurrent is true. Otherwise write reads the outdated
// file.
func (m *Machine) flushAndStream(mustBeCurrent bool, write streamFunc) (size int64, r io.ReadCloser, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	err = m.flushUnlessFull()
	acceptsOutdated := errors.Is(err, errBehind) && !mustBeCurrent
	if err != nil && !acceptsOutdated {
		return 0, nil, err
	}
	return m.openStream(write)
}

// openStream runs write in a read transaction on a new goroutine. It returns the state file's size and a reader for
// write's output. Closing the reader cancels write's context. The caller must hold m.mu.
func (m *Machine) openStream(write streamFunc) (size int64, r io.ReadCloser, err error) {
	if m.replacing {
		return 0, nil, errors.New("a snapshot is being installed")
	}
	var tx *bbolt.Tx
	err = boltfile.Guard(m.path, func() (err error) {
		tx, err = m.db.Begin(false)
		return err
	})
	if err != nil {
		return 0, nil, fmt.Errorf("cannot read state file %s: %w", m.path, err)
	}
	out, in := io.Pipe()
	ctx, cancel := context.WithCancel(context.Background())
	s := &stream{PipeReader: out, cancel: cancel, m: m, db: m.db, done: make(chan struct{})}
	m.streams[s] = struct{}{}
	size = tx.Size()
	go func() {
		defer close(s.done)
		// If write succeeds, the error is nil and the pipe's reader gets io.EOF.
		in.CloseWithError(m.noteDamage(boltfile.Guard(m.path, func() error { return write(ctx, tx, in) })))
		tx.Rollback()
	}()
	return size, s, nil
}

// A stream reads the state file in one transaction, for a snapshot, a backup or an audit.
type stream struct {
	*io.PipeReader
	m      *Machine
	db     *bbolt.DB // database that the stream reads
	done   chan struct{}
	cancel context.CancelFunc
}

// Close aborts the stream if it has not finished, and waits for its read transaction to end.
func (s *stream) Close() error {
	s.m.mu.Lock()
	delete(s.m.streams, s)
	s.m.mu.Unlock()
	s.PipeReader.CloseWithError(ErrClosed)
	s.cancel()
	<-s.done
	return nil
}

// closeStreams closes all open streams, so that the state file can be closed.
func (m *Machine) closeStreams() {
	m.mu.Lock()
	var open []*stream
	for s := range m.streams {
		open = append(open, s)
	}
	m.mu.Unlock()
	for _, s := range open {
		s.Close()
	}
}

// Install replaces the machine's state with a snapshot from another node, by renaming the snapshot's file over the
// state file. received is the path of that file. If it is not an intact state file, Install returns an error and leaves
// the state unchanged.
func (m *Machine) Install(received string) error {
	c, err := m.receive(received)
	if err == nil && m.opts.Received != nil {
		err = m.opts.Received()
	}
	if err != nil {
		return err
	}

	m.mu.Lock()
	m.replacing = true
	m.mu.Unlock()
	m.closeStreams()
	m.stopCompacting()

	m.flushMu.Lock()
	defer m.flushMu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.progress.Broadcast()
	m.replacing = false
	if m.err != nil {
		return m.err
	}
	if err := m.replace(received); err != nil {
		m.err = fmt.Errorf("cannot install the received snapshot: %w", err)
		return m.err
	}
	m.c, m.dirty, m.unflushedBytes, m.flushed = c, changes{}, 0, c.applied
	m.sweepCursor = nil
	m.resetCheckpoints()
	m.feed.Reset(c.applied, m.feedStamp())
	m.abortAudit(errAuditOvertaken)
	m.cache.clear()
	m.swapDamage(m.damage.Load(), nil)
	return nil
}

// A verifiedSnapshot is a received snapshot that Machine.Check has accepted. It keeps the parsed contents, so that
// Machine.Install need not read the file again. The field file identifies the file even after a rename.
type verifiedSnapshot struct {
	file os.FileInfo
	c    contents
}

// Check validates a snapshot file from another node; the argument received is its path. The snapshot must be
// installable and must cover the Raft log up to index. Check keeps the parsed contents, so that Machine.Install need
// not read the file again.
func (m *Machine) Check(received string, index uint64) error {
	m.verified.Store(nil)
	fi, err := os.Stat(received)
	if err != nil {
		return err
	}
	c, err := readReceived(received)
	if err != nil {
		return err
	}
	if c.applied < index {
		return fmt.Errorf("state file %s ends at log entry %d, but its snapshot requires entry %d",
			received, c.applied, index)
	}
	if err := m.checkHistory(&c); err != nil {
		return err
	}
	m.verified.Store(&verifiedSnapshot{fi, c})
	return nil
}

func readReceived(path string) (contents, error) {
	c, empty, err := read(path)
	if err == nil && empty {
		err = fmt.Errorf("state file %s: %w: it is empty", path, boltfile.ErrDamaged)
	}
	return c, err
}

// receive returns the parsed contents of a snapshot file, whose path is received. It reuses the result of Check if the
// file is unchanged.
func (m *Machine) receive(received string) (contents, error) {
	r := m.verified.Swap(nil)
	if fi, err := os.Stat(received); err == nil && r != nil &&
		os.SameFile(fi, r.file) && fi.Size() == r.file.Size() && fi.ModTime().Equal(r.file.ModTime()) {
		return r.c, nil
	}
	return readReceived(received)
}

// replace makes a received snapshot file the state file, by renaming and opening it. It first closes the old state
// file, which waits for that file's readers.
func (m *Machine) replace(received string) error {
	if err := m.db.Close(); err != nil {
		return err
	}
	if err := os.Rename(received, m.path); err != nil {
		return err
	}
	if err := fsutil.SyncDir(filepath.Dir(m.path)); err != nil {
		return err
	}
	db, err := openFile(m.path, false)
	if err != nil {
		return err
	}
	m.db = db
	return nil
}
