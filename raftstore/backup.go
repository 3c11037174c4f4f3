package raftstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
)

var (
	// ErrNoBackup is returned by ReadBackup and Restore for what is no backup, or one of a later version.
	ErrNoBackup = backup.ErrForeign
	// ErrBackupDamaged is returned by ReadBackup and Restore for a backup that is not as it was written.
	ErrBackupDamaged = backup.ErrDamaged
)

// Backup writes all sessions with the time at which they expire, in a format of its own: see ReadBackup. It has every
// write that was acknowledged before the call, by any node, and nothing of some that came later. Sealed data stay
// sealed. The node serves meanwhile; its state file may grow, as what is removed makes no room in it until Backup
// returns.
func (s *Store) Backup(ctx context.Context, w io.Writer) error {
	n, now, err := s.upToDateNode(ctx)
	if err != nil {
		return err
	}
	r, err := n.State.Backup(now, n.logTimeAhead(), backup.Header{Node: s.cfg.Name, Version: s.cfg.Version})
	if err != nil {
		return err
	}
	defer r.Close()
	s.backups.Add(1)
	defer s.backups.Add(-1)
	defer context.AfterFunc(ctx, func() { r.Close() })()
	if _, err := io.Copy(w, r); err != nil {
		return fmt.Errorf("write a backup: %w", errors.Join(ctx.Err(), err))
	}
	return nil
}

// A BackupInfo is what may be told of a backup.
type BackupInfo struct {
	Time     time.Time    `json:"time"` // as of which it has the sessions
	Node     string       `json:"node"` // that made it
	Version  string       `json:"version"`
	Sessions uint64       `json:"sessions"` // and records
	Records  uint64       `json:"records"`  // of Sessions
	Expired  uint64       `json:"expired"`  // of them, by this machine's clock
	Bytes    uint64       `json:"bytes"`    // of ids and data
	Plain    uint64       `json:"plain_sessions"`
	Sealed   []SealedWith `json:"sealed,omitempty"`
}

// SealedWith tells how many sessions are sealed with a ring of keys.
type SealedWith struct {
	Ring     string `json:"ring"`
	Sessions uint64 `json:"sessions"`
}

// ReadBackup reads a backup to its end, and makes sure that all is as it was written. progress, unless nil, is told now
// and then how many sessions were read. The errors are ErrNoBackup, ErrBackupDamaged and those of r.
func ReadBackup(r io.Reader, progress func(sessions uint64)) (info BackupInfo, err error) {
	b, err := backup.NewReader(r)
	if err != nil {
		return info, err
	}
	info.Time, info.Node, info.Version = time.UnixMilli(int64(b.Time)).UTC(), b.Node, b.Version
	now, rings := uint64(time.Now().UnixMilli()), map[seal.RingID]uint64{}
	var s backup.Record
	for {
		switch err := b.Next(&s); {
		case err == io.EOF:
			for ring, n := range rings {
				info.Sealed = append(info.Sealed, SealedWith{ring.String(), n})
			}
			slices.SortFunc(info.Sealed, func(a, b SealedWith) int { return int(b.Sessions) - int(a.Sessions) })
			return info, nil
		case err != nil:
			return info, err
		}
		if info.Sessions++; progress != nil && info.Sessions%4096 == 0 {
			progress(info.Sessions)
		}
		if s.State {
			info.Records++
		}
		info.Bytes += uint64(len(s.ID) + len(s.Data))
		if s.Expiry <= now {
			info.Expired++
		}
		if !s.Sealed {
			info.Plain++
			continue
		}
		ring, err := seal.RingOf(s.Data)
		if err != nil {
			return info, fmt.Errorf("%w: %w", ErrNoBackup, err)
		}
		rings[ring]++
	}
}
