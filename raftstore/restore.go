package raftstore

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/distcache/distcache/raftstore/internal/cluster/restore"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

var (
	// ErrUnknown is returned by FlushSessions, FlushRecords and Restore when it is not known whether the last log entry
	// took effect.
	ErrUnknown = restore.ErrUnknown
	// ErrOccupied is the reason for which a cluster with sessions or records refuses a Restore.
	ErrOccupied = restore.ErrOccupied
)

// FlushSessions drops all sessions with one log entry, and leaves the records. When it returns, no node's linearizable
// reads find any of them. It tells how many there were. After ErrUnknown they may be there or not.
func (s *Store) FlushSessions(ctx context.Context) (dropped int, err error) {
	return restore.Log(s.writeClusterOp).Replace(ctx, entry.Op{Kind: entry.ClearSessions})
}

// FlushRecords drops all records of all databases, and leaves the sessions and the ticket keys; see
// FlushSessions.
func (s *Store) FlushRecords(ctx context.Context) (dropped int, err error) {
	ctx, cancel := s.replicaContext(ctx)
	defer cancel()
	databases, err := s.hasDatabases(ctx)
	if err != nil {
		return 0, err
	}
	op := entry.Op{Kind: entry.ClearRecords}
	if databases {
		op.Kind = entry.Change
		for db := range uint8(wire.Databases) {
			op.Data = entry.AppendPart(op.Data, &entry.Part{Part: wire.Part{Do: wire.DoEmpty, DB: db}})
		}
	}
	return restore.Log(s.writeClusterOp).Replace(ctx, op)
}

// hasDatabases reports whether the cluster's level has databases and types. Like every step of a flush or a restore, it
// times out if there is no leader.
func (s *Store) hasDatabases(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, restore.StepTimeout)
	defer cancel()
	return s.hasLevel(ctx, level.KeyspaceFirst)
}

// Restored tells what a Restore did.
type Restored struct {
	Sessions int       `json:"sessions"` // and records that are there now
	Read     uint64    `json:"read"`     // from the backup; the others had expired
	Time     time.Time `json:"time"`     // as of which the backup has them
}

// Restore reads a backup and has its sessions and records take the place of all others, on all nodes: those that have
// expired by the log's time are left out. The sessions go into the log as they come, where nobody sees them; when all
// have come, and were as the backup had them, one last log entry puts them in their place. So whatever is interrupted,
// on whichever node, the sessions are those from before or those of the backup.
//
// Unless discard is true, a cluster that has any refuses, also when some came while the backup was read. Another
// Restore that is under way, on any node, fails. Errors are ErrRefused, with the reason, also for sessions that are
// sealed with keys that this node does not have; ErrNoLeader, ErrUnknown, and those of ReadBackup.
func (s *Store) Restore(ctx context.Context, from io.Reader, discard bool) (done Restored, err error) {
	ctx, cancel := s.replicaContext(ctx)
	defer cancel()
	r, err := backup.NewReader(from)
	if err != nil {
		return done, err
	}
	done.Time = time.UnixMilli(int64(r.Time)).UTC()
	if !discard {
		n, now, err := s.upToDateNode(ctx)
		if err != nil {
			return done, err
		}
		if n.State.Live(now) {
			return done, fmt.Errorf("%w: the cluster has %s: %w", ErrRefused, n.describeContents(), ErrOccupied)
		}
	}
	databases, err := s.hasDatabases(ctx)
	if err != nil {
		return done, err
	}
	o := restore.Options{Log: s.writeClusterOp, Sealing: s.sealing, Databases: databases,
		ProtectsInternal: s.node.Load().State.Level() >= level.InternalRecords,
		Ahead:            s.node.Load().logTimeAhead(), Sessions: s.cfg.Sessions, MaxBytes: s.cfg.MaxBytes}
	done.Read, done.Sessions, err = o.Run(ctx, r, discard)
	return done, err
}

// contents is how many sessions a node has, and how many records if it has any.
func (n *node) describeContents() string {
	records, _ := n.State.Records()
	text := fmt.Sprintf("%d sessions", n.State.Len()-records)
	if records > 0 {
		text += fmt.Sprintf(" and %d records", records)
	}
	if internal := n.State.InternalRecords(); internal > 0 {
		text += fmt.Sprintf(" and %d internal records (ticket keys, functions)", internal)
	}
	return text
}
