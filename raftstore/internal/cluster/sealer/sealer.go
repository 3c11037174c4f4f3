// Package sealer has a node seal what its clients store, with a ring of keys that the members have in common, and
// keeps data in the clear out of the node's files.
//
// Data are sealed where a request enters the store, and opened where a read leaves it. Everything between has
// ciphertext only: the log, the state file, snapshots, and what nodes tell each other. Package seal has the keys.
package sealer

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/ratelog"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// Options are the settings of a node that count here, and what it does for its Sealing.
type Options struct {
	Name      string // the node's
	KeyFile   string // empty: the node has no key, and seals nothing
	Dir       *datadir.Dir
	Logger    *slog.Logger
	WallClock func() time.Time
	MaxBytes  int64         // of all sessions and records; 0: no limit
	LogAge    time.Duration // see Config.LogAge
	// Tick is how often the other members' rings are asked for, the log's time is looked at for an epoch's end, and
	// this node looks for what is to be sealed anew or to leave its files.
	Tick time.Duration

	// Replica is the present one.
	Replica func() *replica.Replica
	Others  *probe.Prober
	// HandOver has a member lead in the place of this node.
	HandOver func(ctx context.Context, to string) error
	// Reseal stores a record again as it is, unless somebody changes it meanwhile.
	Reseal func(context.Context, state.Name) error
	// AppendNoop adds an entry to the log that changes nothing.
	AppendNoop func(context.Context) error
	// Fail ends the node.
	Fail func(error)
}

// A Sealing is what a node does with its seal key. Any goroutine may use it.
type Sealer struct {
	Options
	keys        *seal.Keys      // nil: the node has no key
	warnLog     *ratelog.Logger // of data that can't be opened
	decided     atomic.Pointer[decision]
	warnNoSpace sync.Once // of the warning that records stay in the clear

	mu     sync.Mutex
	logged map[string]string // what was logged last of each member's key
}

// New reads the key file, if there is one.
func New(o Options) (*Sealer, error) {
	s := &Sealer{Options: o, warnLog: ratelog.New(o.Logger), logged: make(map[string]string)}
	id := s.Dir.Identity()
	if s.KeyFile == "" {
		if !id.Sealing && id.SealedSince == nil {
			return s, nil
		}
		// With a key again, this node leaves it to the others whether they seal.
		return s, s.Dir.Change(func(id *datadir.Identity) { id.Sealing, id.SealedSince = false, nil })
	}
	keys, err := seal.Open(s.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("seal key: %w", err)
	}
	if err := keys.Exposed(); err != nil {
		s.Logger.Warn("the seal key may get into swap or a core dump", "error", err)
	}
	for _, r := range keys.Rings() {
		s.Logger.Info("seal key", "ring", r.ID, "fingerprint", r.Fingerprint, "epoch", r.Epoch)
	}
	if id.Sealing && len(keys.Rings()) == 1 { // whatever the others have
		s.decided.Store(&decision{seals: true})
	}
	s.keys = keys
	return s, nil
}

// Close forgets the keys.
func (s *Sealer) Close() {
	if s.keys != nil {
		s.keys.Close()
	}
}

// HasKey tells whether the node has a seal key.
func (s *Sealer) HasKey() bool { return s.keys != nil }

// HasRing tells whether a ring is in the node's key, without which nothing that it has sealed can be opened.
func (s *Sealer) HasRing(id seal.RingID) bool {
	return s.keys != nil && slices.ContainsFunc(s.keys.Rings(), func(r seal.RingInfo) bool { return r.ID == id })
}

// Reload reads the key file again, in which rings may have been added or dropped. A ring that was added seals when all
// members have it.
func (s *Sealer) Reload() error {
	if s.keys == nil {
		return nil
	}
	return s.keys.Reload()
}

// Renew has a node that becomes another server wait for what the members of its next cluster do.
func (s *Sealer) Reset() { s.decided.Store(nil) }

// Run does what a node does by itself about its keys and files, until its replica begins to stop. The watcher is to be
// given what the other members say.
func (s *Sealer) Run(n *replica.Replica) probe.Watcher {
	n.Go(func() { s.resealLoop(n) })
	n.Go(func() { newCleaner(s, n).run() })
	return &watcher{Sealer: s, n: n}
}

// Seals tells whether new data are sealed. The error is batch.ErrRetry until that is known.
func (s *Sealer) Seals() (bool, error) {
	if s.keys == nil {
		return false, nil
	}
	d := s.decided.Load()
	if d == nil {
		return false, batch.ErrRetry
	}
	return d.seals, nil
}

// EpochEnds tells whether an epoch of the keys ends between two times of the log, in ms.
func (s *Sealer) EpochEnds(before, now uint64) bool { return s.keys != nil && s.keys.Due(before, now) }

// A Status is what a node says of its sealing.
type Status struct {
	Rings   string     // of its key: what Fits takes
	With    string     // the ring that seals new data; empty while they are left in the clear
	Common  bool       // all members answer, and have that ring
	Since   *time.Time // no file of the node has session data in the clear
	Trouble string     // which members' keys are not this node's, and what to do about it
}

// Status is what this node says of its sealing.
func (s *Sealer) Status() (st Status) {
	if d := s.decided.Load(); d != nil {
		st.Common, st.Trouble = d.common != nil, d.trouble
		if d.seals {
			st.With = s.keys.Sealing().String()
		}
	}
	if s.keys != nil {
		st.Rings, st.Since = s.Rings(), s.Dir.Identity().SealedSince
	}
	return st
}
