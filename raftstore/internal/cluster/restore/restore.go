// Package restore puts the sessions and records of a backup, or none, in the place of all others.
//
// They go into the log as they come, where nobody sees them. When all have come, and were as the backup had them, one
// last log entry puts them in their place. So whatever is interrupted, on whichever node, there are those from before
// or those of the backup.
package restore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/internal/base/internalkey"
	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/cluster/sealer"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

var (
	// ErrUnknown is returned when it is not known whether the last log entry took effect.
	ErrUnknown = errors.New("it is not known whether it took effect")
	// ErrOccupied is the reason for which a cluster with sessions or records refuses a restore.
	ErrOccupied = errors.New("a restore would discard them")

	errAbandoned = errs.Refuse("the restore was given up, since another has begun, all sessions were dropped, or it " +
		"stood still for two minutes; nothing was changed")
)

const (
	pieceSize = 32 << 10 // of a backup in a log operation, or one record that is larger
	writers   = 64       // log operations in flight
)

// StepTimeout limits each log operation of a restore or a flush, so that it ends when there is no leader.
const StepTimeout = 30 * time.Second

// A Log has the leader carry out an operation, as one that concerns the whole cluster.
type Log func(context.Context, entry.Op) (uint64, error)

// Replace carries out a Replace or a Clear, and returns how many items were restored or deleted.
func (l Log) Replace(ctx context.Context, op entry.Op) (n int, err error) {
	ctx, cancel := context.WithTimeout(ctx, StepTimeout)
	defer cancel()
	count, err := l(ctx, op)
	switch err {
	case wire.NotOK:
		return 0, errs.Refuse("not all sessions have come, or another restore has begun; nothing was changed")
	case state.Occupied:
		return 0, fmt.Errorf("%w: some were added while the backup was read: %w", errs.ErrRefused, ErrOccupied)
	case wire.Disconnected:
		return 0, ErrUnknown
	}
	return int(count), err
}

// stage adds records to those of a restore. Without records, stage begins a restore. What another restore has staged is
// discarded.
func (l Log) stage(ctx context.Context, id, records []byte) error {
	ctx, cancel := context.WithTimeout(ctx, StepTimeout)
	defer cancel()
	_, err := l(ctx, entry.Op{Kind: entry.Stage, ID: id, Data: records})
	switch err {
	case batch.ErrFull:
		return errs.Refuse("the disks are nearly full; nothing was changed")
	case wire.NotOK:
		return errAbandoned
	case wire.MatchingSession:
		return fmt.Errorf("%w: it has a session twice", backup.ErrDamaged)
	case wire.Disconnected:
		return errs.ErrNoLeader
	}
	return err
}

// Options are what a restore needs to know of its node.
type Options struct {
	Log       Log
	Sealing   *sealer.Sealer
	Databases bool   // all nodes know databases and types
	Ahead     int64  // how many ms the log's time is ahead of the clocks, by which a backup goes
	Sessions  uint64 // the most that are kept, with records; 0: no limit
	MaxBytes  int64  // the same of their ids and data

	ProtectsInternal bool // internal records do not count towards the limits
}

// Run has the items of a backup take the place of all others. It returns how many it has read, and how many of them are
// there now. Unless discard is true, it refuses when there are others by then.
func (o *Options) Run(ctx context.Context, from *backup.Reader, discard bool) (read uint64, live int, err error) {
	id := make([]byte, 8)
	rand.Read(id)
	if err := o.Log.stage(ctx, id, nil); err != nil { // the restore begins
		return 0, 0, err
	}
	replace := func(ctx context.Context, count uint64) (int, error) {
		return o.Log.Replace(ctx, entry.Op{Kind: entry.Replace, ID: id, Data: entry.AppendReplace(nil, count, discard)})
	}
	if read, err = o.stageAll(ctx, id, from); err == nil {
		live, err = replace(ctx, read)
	}
	switch {
	case err == nil, errors.Is(err, errAbandoned), errors.Is(err, errs.ErrNoLeader), errors.Is(err, ErrUnknown):
	default: // what was staged takes room from everybody
		const givenUp = math.MaxUint64 // which never come
		_, _ = replace(context.WithoutCancel(ctx), givenUp)
	}
	return read, live, err
}

// stageAll sends all items of a backup to the log, and returns how many there are when they are there.
func (o *Options) stageAll(ctx context.Context, id []byte, from *backup.Reader) (items uint64, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	pieces := make(chan []byte)
	var wg sync.WaitGroup
	for range writers {
		wg.Go(func() {
			for p := range pieces {
				if err := o.Log.stage(ctx, id, p); err != nil {
					cancel(err)
				}
			}
		})
	}
	seals, unknown := o.Sealing.Seals()
	for unknown != nil && wait.Poll(ctx, nil) {
		seals, unknown = o.Sealing.Seals()
	}
	items, err = o.split(from, seals, func(p []byte) error {
		select {
		case pieces <- p:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
	close(pieces)
	if err != nil {
		cancel(err)
	}
	wg.Wait()
	return items, context.Cause(ctx)
}

// cut cuts a backup into pieces for a log operation each. If seals is set, it seals what is not sealed. As soon as that
// is more than the limits allow, it refuses.
func (o *Options) split(from *backup.Reader, seals bool, send func([]byte) error) (items uint64, err error) {
	var piece []byte
	var live, bytes uint64 // of what has not expired
	now := o.Sealing.Expiry(0)
	for {
		var one backup.Record
		switch err := from.Next(&one); {
		case err == io.EOF:
			if len(piece) > 0 {
				return items, send(piece)
			}
			return items, nil
		case err != nil:
			return items, err
		}
		one.Expiry = backup.Shift(one.Expiry, o.Ahead)
		if err := o.prepare(&one, seals); err != nil {
			return items, err
		}
		if one.Expiry > now && !(o.ProtectsInternal && one.State && internalkey.Is(one.ID)) {
			live++
			bytes += uint64(len(one.ID) + len(one.Data))
		}
		if err := o.checkLimits(live, bytes); err != nil {
			return items, err
		}
		if len(piece) > 0 && len(piece)+one.Size() > pieceSize {
			if err := send(piece); err != nil {
				return items, err
			}
			piece = nil
		}
		if piece == nil {
			piece = make([]byte, 0, max(pieceSize, one.Size()))
		}
		piece = one.Append(piece)
		items++
	}
}

// prepare seals an item that is to be sealed. It refuses what some node does not know, or this one can't open.
func (o *Options) prepare(r *backup.Record, seals bool) (err error) {
	if r.Later() && !o.Databases {
		return errs.Refuse("the backup has records that some node's version does not know; nothing was changed")
	}
	if !r.Sealed {
		if seals {
			in := state.Sessions
			if r.State {
				in = state.Database(r.DB)
			}
			r.Data, err = o.Sealing.SealUntil(in, r.Type, r.ID, r.Data, r.Expiry)
			r.Sealed = true
		}
		return err
	}
	ring, err := seal.RingOf(r.Data)
	const needs = "sessions of the backup are sealed with the ring %s, "
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", backup.ErrForeign, err)
	case !o.Sealing.HasKey():
		return errs.Refuse(needs+"and this node has no seal key", ring)
	case !o.Sealing.HasRing(ring):
		return errs.Refuse(needs+"which is not in this node's seal key", ring)
	}
	return nil
}

// fits refuses what would be evicted as soon as it is there.
func (o *Options) checkLimits(items, bytes uint64) error {
	what := ""
	switch {
	case o.Sessions > 0 && items > o.Sessions:
		what = fmt.Sprintf("%d sessions", o.Sessions)
	case o.MaxBytes > 0 && bytes > uint64(o.MaxBytes):
		what = bytesize.Format(o.MaxBytes) + " of sessions"
	default:
		return nil
	}
	return errs.Refuse("the backup has more than %s, which is the most that this node keeps; nothing was changed", what)
}
