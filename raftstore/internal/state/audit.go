package state

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/raftstore/internal/format/checksum"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// An Audit computes a digest of the whole state as of one log entry, while the machine keeps applying entries.
//
//  1. The entry is the first that removes the session whose ID is the audit's marker. No such session exists, so the
//     entry only gives all members a common index.
//  2. At the end of that entry the machine opens a read transaction on its file and notes the changes that may not be
//     in the file yet. This takes time in proportion to the unflushed changes, not to the size of the state.
//  3. The digest covers the unflushed values, and the live items in the file that no such change affects. It is a sum,
//     so it depends neither on the order of the items, nor on which of them were flushed, nor on the file's garbage.
//  4. An item with a wrong checksum makes the audit fail with boltfile.ErrDamaged. Members with the same damage thus
//     cannot outvote an intact member.
type Audit struct {
	marker []byte
	// marked is true if the log entry being applied is the entry that starts this audit. It is guarded by Machine.mu.
	marked  bool
	started chan struct{} // started is closed once the fields index, stream and err are set.
	index   uint64
	stream  io.ReadCloser // stream delivers the audit's progress, as a sequence of encoded auditTotals values.
	err     error

	// done is the number of items that the audit has read, and total is the number that it must read.
	done, total atomic.Uint64
}

// An AuditResult is the digest and item count of the whole state as of the log entry at Index.
type AuditResult struct {
	Index  uint64 `json:"index"`
	Items  uint64 `json:"items"`
	Digest uint64 `json:"digest"`
}

// auditTotals is a progress report of an audit: the number of items read so far, and their combined hash.
type auditTotals struct{ Items, Digest uint64 }

// auditBatchBytes is the number of bytes that an audit reads from the state file between two pauses.
const auditBatchBytes = 256 << 10

// maxScanPause limits the pause after a batch. A batch that would need a longer pause has waited for the disk, and has
// not used the CPU.
const maxScanPause = time.Second

// A scanProgress counts the items that a scan of the state file reads, and reports the totals to followScan.
type scanProgress struct {
	reports         io.Writer
	totals          auditTotals
	unreportedBytes int
}

// add counts one item. After every auditBatchBytes it writes a report, which blocks while followScan pauses.
func (p *scanProgress) add(key, value []byte) error {
	p.totals.Items++
	p.unreportedBytes += len(key) + len(value)
	if p.unreportedBytes < auditBatchBytes {
		return nil
	}
	return p.report()
}

func (p *scanProgress) report() error {
	p.unreportedBytes = 0
	return binary.Write(p.reports, binary.BigEndian, p.totals)
}

var errAuditOvertaken = errors.New("the node installed a snapshot during the verification")

// NewAudit prepares an audit, which hashes the whole state so that nodes can be compared. All nodes must start at the
// same log entry: the one that removes a made-up session, whose ID is the argument marker. NewAudit aborts any earlier
// audit that has not started yet. The caller must call Machine.RunAudit.
func (m *Machine) NewAudit(marker []byte) *Audit {
	a := &Audit{marker: marker, started: make(chan struct{})}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.abortAudit(ErrBusy)
	m.audit = a
	return a
}

// abortAudit fails the pending audit, if there is one, with the error why. The caller must hold m.mu.
func (m *Machine) abortAudit(why error) {
	if a := m.audit; a != nil {
		m.audit, a.err = nil, why
		close(a.started)
	}
}

// Progress returns the number of items that the audit has read and the total number of items. Both are 0 until the
// audit starts.
func (a *Audit) Progress() (done, total uint64) { return a.done.Load(), a.total.Load() }

// Started reports whether the machine has applied the log entry that starts the audit, or has aborted the audit.
func (a *Audit) Started() bool {
	select {
	case <-a.started:
		return true
	default:
		return false
	}
}

// RunAudit waits until the log entry that starts audit a is applied, and then computes the digest of the state. It uses
// at most half of one CPU.
func (m *Machine) RunAudit(ctx context.Context, a *Audit) (AuditResult, error) {
	select {
	case <-a.started:
	case <-ctx.Done():
		m.mu.Lock()
		if m.audit == a {
			m.abortAudit(ctx.Err())
		}
		m.mu.Unlock()
	}
	if a.err != nil {
		return AuditResult{}, a.err
	}
	totals, err := followScan(ctx, a.stream, &a.done)
	if err != nil {
		return AuditResult{}, err
	}
	return AuditResult{Index: a.index, Items: totals.Items, Digest: totals.Digest}, nil
}

// followScan reads the progress reports of a scan of the state file, and returns the last report. It keeps the number
// of items read so far in done, and closes reports at the end.
func followScan(ctx context.Context, reports io.ReadCloser, done *atomic.Uint64) (auditTotals, error) {
	defer reports.Close()
	var totals auditTotals
	for ctx.Err() == nil {
		began := time.Now()
		err := binary.Read(reports, binary.BigEndian, &totals)
		switch {
		case err == io.EOF:
			return totals, nil
		case errors.Is(err, io.ErrClosedPipe):
			return totals, errors.New("the state file was closed or replaced during the verification")
		case err != nil:
			return totals, err
		}
		done.Store(totals.Items)
		// Pause so that the scan uses at most half of one CPU. The reading goroutine runs one batch ahead and so keeps
		// working for part of the pause, which is why the pause is doubled.
		boltfile.Pause(ctx, min(2*time.Since(began), maxScanPause))
	}
	return totals, ctx.Err()
}

// noteRemoval checks whether id, the ID of a session being removed, is the signal to start the pending audit. If so,
// the audit starts after the current log entry. The caller must hold m.mu.
func (m *Machine) noteRemoval(id []byte) {
	if m.audit != nil && bytes.Equal(id, m.audit.marker) {
		m.audit.marked = true
	}
}

// startAudit starts the requested audit (a hash of the whole state), if the log entry just applied was the agreed
// starting point. Machine.noteRemoval recognizes that entry. The caller must hold m.mu.
func (m *Machine) startAudit() {
	a := m.audit
	if a == nil || !a.marked {
		return
	}
	m.audit = nil
	v := m.newAuditView(a.marker)
	for s := range m.c.each {
		a.total.Add(uint64(s.index.len()))
	}
	a.index = m.c.applied
	_, a.stream, a.err = m.openStream(forVerification, func(_ context.Context, tx *bbolt.Tx, w io.Writer) error {
		if err := v.digest(tx, w); err != nil {
			return fmt.Errorf("state file %s: %w", m.path, err)
		}
		return nil
	})
	close(a.started)
}

// An auditView holds the unflushed changes at the moment when an audit started. Together with the state file, they give
// the complete state at that moment.
type auditView struct {
	salt []byte
	meta uint64 // digest of all state except the items
	// generations holds the generation numbers in use. A namespace gets a new generation number whenever it is emptied
	// or replaced, so items with any other number count as deleted.
	generations map[uint64]bool
	// stale lists the keys in the state file whose items may have been changed or deleted in memory.
	stale     [][keySize]byte
	unflushed []write // items that may not be in the file yet, possibly with duplicates
}

func (m *Machine) newAuditView(salt []byte) *auditView {
	v := &auditView{salt: salt, meta: m.c.metaDigest(), generations: make(map[uint64]bool)}
	for s := range m.c.each {
		v.generations[s.generation] = true
	}
	note := func(a added) {
		if in, s := m.find(a); s != nil {
			v.unflushed = append(v.unflushed, in.writeOf(a))
		}
	}
	v.stale = append(v.stale, m.backlog.dirty.deletes...)
	for _, x := range m.backlog.dirty.died {
		v.stale = append(v.stale, x.key)
	}
	for _, a := range m.backlog.dirty.adds {
		note(a)
	}
	// Treat the changes of a flush in progress as unflushed, because the audit's read transaction may not see them.
	if set := m.backlog.inFlight; set != nil {
		set.order.Lock()
		defer set.order.Unlock()
		v.stale = append(v.stale, set.deletes...)
		for _, x := range set.tombstones.died {
			v.stale = append(v.stale, x.key)
		}
		for _, w := range set.writes {
			v.stale = append(v.stale, w.key)
			note(w.added)
		}
	}
	return v
}

// digest hashes all items. After every auditBatchBytes of data, it writes a progress report (auditTotals) to w.
func (v *auditView) digest(tx *bbolt.Tx, w io.Writer) error {
	progress := scanProgress{reports: w, totals: auditTotals{Digest: v.meta}}
	h, buf := sha256.New(), make([]byte, 0, sha256.Size)
	add := func(key, value []byte) error {
		h.Reset()
		h.Write(v.salt)
		h.Write(key)
		h.Write(value)
		progress.totals.Digest += binary.BigEndian.Uint64(h.Sum(buf))
		return progress.add(key, value)
	}
	items := tx.Bucket(sessionsBucket)
	skip := make(map[[keySize]byte]bool, len(v.stale)+len(v.unflushed))
	for i := range v.unflushed {
		x := &v.unflushed[i]
		if skip[x.key] {
			continue
		}
		skip[x.key] = true
		value, intact := x.valueIn(items)
		if !intact {
			return errRecord
		}
		if err := add(x.key[:], value); err != nil {
			return err
		}
	}
	for _, key := range v.stale {
		skip[key] = true
	}
	dead, err := tombstonesIn(tx.Bucket(metaBucket))
	if err != nil {
		return err
	}
	err = boltfile.ForEach(tx, sessionsBucket, func(key, record []byte) error {
		if len(key) != keySize {
			return errRecord
		}
		_, seq := splitKey(key)
		isDeleted := dead.has(key) || !v.generations[generationOf(seq)]
		if isDeleted || skip[[keySize]byte(key)] {
			return nil
		}
		value, intact := checksum.Cut(record, key)
		if !intact {
			return errRecord
		}
		return add(key, value)
	})
	if err != nil {
		return err
	}
	return progress.report()
}
