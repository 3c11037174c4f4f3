package raftstore

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/cluster/sealer"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// ErrOtherSeal is the reason for which a node does not join: its seal key does not fit that of the cluster.
var ErrOtherSeal = errs.ErrOtherSeal

// openSealing reads the seal key, if there is one.
func (s *Store) openSealing() (err error) {
	s.sealing, err = sealer.New(sealer.Options{
		Name:       s.cfg.Name,
		KeyFile:    s.cfg.Seal,
		Dir:        s.dir,
		Logger:     s.log,
		WallClock:  s.cfg.wallClock,
		MaxBytes:   s.cfg.MaxBytes,
		LogAge:     s.cfg.LogAge,
		Tick:       s.cfg.timing.seal,
		Replica:    func() *replica.Replica { return s.node.Load().Replica },
		Others:     s.others,
		HandOver:   s.handOver,
		Reseal:     s.resealRecord,
		AppendNoop: s.appendNoop,
		Fail:       s.end,
	})
	return err
}

func (s *Store) handOver(ctx context.Context, to string) error {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.timing.cluster.Change)
	defer cancel()
	return s.Transfer(ctx, to)
}

// goOn adds an entry to the log that changes nothing: it removes a session that is not there.
func (s *Store) appendNoop(ctx context.Context) error {
	id := make([]byte, 16)
	rand.Read(id)
	if err := s.Remove(ctx, id); err != wire.NotOK {
		return err
	}
	return nil
}

// sealAnew stores a record as it is, which seals it with the present ring, unless somebody changes it meanwhile.
func (s *Store) resealRecord(ctx context.Context, name state.Name) error {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.timing.cluster.Change)
	defer cancel()
	databases, err := s.hasLevel(ctx, level.KeyspaceFirst)
	if err != nil {
		return err
	}
	if !databases {
		key := name.ID // of a string of database 0
		r, err := s.Load(ctx, key, true)
		if err != nil {
			return err
		}
		r.KeepExpiry = true
		op, err := operation(store.PutRequest(key, &r, wire.Condition{If: wire.IfVersion, Version: r.Version}))
		if err == nil {
			op.Reseal = true
			_, err = s.write(ctx, op)
		}
		return err
	}
	records, err := s.records(ctx, []state.Name{name}, store.Values)
	if err != nil || records[0].Version == 0 {
		return err
	}
	r := records[0]
	r.KeepExpiry = true
	p := entry.Part{Reseal: true, Part: wire.Part{Do: wire.DoStore, DB: name.In.DB(), Key: name.ID, Record: r,
		If: wire.Condition{If: wire.IfVersion, Version: r.Version}}}
	_, err = s.commit(ctx, []entry.Part{p})
	return err
}

// ReloadSeal reads the seal key again, in which rings may have been added or dropped. A ring that was added seals when
// all members have it.
func (s *Store) ReloadSeal() error { return s.sealing.Reload() }

// A SealRing is what may be told of a ring of keys.
type SealRing = seal.RingInfo

// CreateSealKey makes a key file with one ring, whose epochs have a length.
func CreateSealKey(path string, epoch time.Duration) (SealRing, error) {
	return seal.Create(path, epoch, time.Now())
}

// AddSealRing adds a ring to a key file. It seals when all nodes have read it.
func AddSealRing(path string, epoch time.Duration) (SealRing, error) {
	return seal.Add(path, epoch, time.Now())
}

// DropSealRing removes a ring from a key file. What it has sealed can't be opened any more.
func DropSealRing(path, ring string) error {
	id, err := seal.ParseRing(ring)
	if err != nil {
		return err
	}
	return seal.Drop(path, id)
}

// ShowSealKey tells what may be told of a key file.
func ShowSealKey(path string) ([]SealRing, error) { return seal.Show(path) }
