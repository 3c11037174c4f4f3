// Package datadir is a node's data directory: its lock, and node.json, which says who the node is and how it came to
// its cluster. [Dir] is the only writer of that file while the node runs.
package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/format/recovery"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
)

// The files in the data directory, besides those of the log.
const (
	lockFile     = "lock"
	IdentityFile = "node.json"
	StateFile    = "state.db"
	SnapshotDir  = "snapshots"
)

// An Identity is what node.json says: who this node is, and how it came to its cluster.
type Identity struct {
	Format int    `json:"format"`
	Name   string `json:"name"`
	// made with the directory, or when the node gives up its state; see ID
	Incarnation string `json:"incarnation"`
	Phase       Phase  `json:"phase"`
	// Join are the addresses through which it joins, when it was told to while it ran.
	Join []string `json:"join,omitempty"`
	// Founder is the ID of the node, perhaps this one, that may found the cluster with this one among its voters. See
	// cluster/found.go.
	Founder serverid.ID `json:"founder,omitempty"`
	// Sealing is set when this node has begun to seal session data: see package sealing.
	Sealing bool `json:"sealing,omitempty"`
	// SealedSince is set while the node's files have no session data in the clear: see sealing/clean.go.
	SealedSince *time.Time `json:"sealed_since,omitempty"`
	// Discard is set while the node gives up what it has, so that an interruption is made good at the next start.
	Discard bool `json:"discard,omitempty"`
	// Recovered is set when the cluster has been, from what this node had.
	Recovered *recovery.Recovery `json:"recovered,omitempty"`
	// Diverged is set when the node has stopped because its state differs from its cluster's.
	Diverged *Divergence `json:"diverged,omitempty"`

	// later are the fields that this build does not know. They stay in the file.
	unknown map[string]json.RawMessage
}

// ID is the node's as a Raft server.
func (id Identity) ID() serverid.ID { return serverid.New(id.Name, id.Incarnation) }

// Fresh tells whether the node has promised nobody anything: its files may be lost without harm.
func (id Identity) Fresh() bool { return id.Phase == PhaseNew && id.Founder == "" }

// A Phase is how far a node has come.
type Phase string

const (
	PhaseNew      Phase = "new"      // it belongs to no cluster yet; with a Founder, it may become a voter of one
	PhaseAdmitted Phase = "admitted" // a cluster has taken it in, and its log may not have come yet
	PhaseMember   Phase = "member"   // its own log has it in the cluster, by a committed entry
	PhaseLeft     Phase = "left"     // it left
	PhaseRemoved  Phase = "removed"  // it was taken out
)

func (p Phase) known() bool {
	switch p {
	case PhaseNew, PhaseAdmitted, PhaseMember, PhaseLeft, PhaseRemoved:
		return true
	}
	return false
}

// format is that of the first release. From the second level on, the format is the level that the directory's files
// have: so whatever reads them refuses first what a later version has written.
const format = 2

// FormatAt is the format of a directory whose files have a level.
func FormatAt(l int) int {
	if l == level.First {
		return format
	}
	return l
}

// NewIdentity is that of a server that has promised nobody anything.
func NewIdentity(name string) Identity {
	return Identity{Format: format, Name: name, Incarnation: serverid.NewIncarnation(), Phase: PhaseNew}
}

// Lock makes the directory and takes its lock, which lasts as long as the file is open.
func Lock(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	f, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("%w: %s", errs.ErrInUse, dir)
		}
		return nil, fmt.Errorf("lock data directory %s: %w", dir, err)
	}
	return f, nil
}

// load reads node.json, or makes one in a directory that has none.
func load(dir, name string) (Identity, error) {
	id, err := Read(dir)
	switch {
	case errors.Is(err, os.ErrNotExist):
		if err := checkEmpty(dir); err != nil {
			return Identity{}, err
		}
		id := NewIdentity(name)
		return id, id.Save(dir)
	case err != nil:
		return Identity{}, err
	}
	return id, id.CheckUsable(dir, name)
}

// Fits refuses another node's directory, and that of a node that has diverged or is no longer in its cluster.
func (id Identity) CheckUsable(dir, name string) error {
	switch {
	case id.Name != name:
		return fmt.Errorf("%w: %s belongs to node %s, and this one is called %s", raftlog.ErrForeign, dir, id.Name,
			name)
	case id.diverged():
		return id.Diverged.Err(dir)
	case id.Phase == PhaseLeft:
		return Departed(errs.ErrLeft, dir)
	case id.Phase == PhaseRemoved:
		return Departed(errs.ErrRemoved, dir)
	}
	return nil
}

// Read reads node.json.
func Read(dir string) (id Identity, err error) {
	path := filepath.Join(dir, IdentityFile)
	b, err := os.ReadFile(path)
	if err != nil {
		return id, fmt.Errorf("data directory: %w", err)
	}
	var says struct{ Format int }
	if json.Unmarshal(b, &says) == nil {
		if err := level.Check(says.Format, level.Newest); err != nil {
			return id, fmt.Errorf("%s: %w", path, err)
		}
	}
	err = json.Unmarshal(b, &id)
	if err == nil {
		err = id.keepUnknown(b)
	}
	if err != nil || id.Format != format && id.Format <= level.First || !id.ID().Valid() || !id.Phase.known() {
		return Identity{}, fmt.Errorf("%w: %s is not readable as a node's identity", raftlog.ErrForeign, path)
	}
	return id, nil
}

// keepUnknown takes the fields out of node.json that the identity has no place for.
func (id *Identity) keepUnknown(b []byte) error {
	if err := json.Unmarshal(b, &id.unknown); err != nil {
		return err
	}
	for f := range reflect.TypeFor[Identity]().Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		delete(id.unknown, name)
	}
	return nil
}

// checkEmpty refuses a directory without node.json that has other files of a node.
func checkEmpty(dir string) error {
	for _, name := range append(raftlog.Names(), StateFile) {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return fmt.Errorf("%w: %s has %s but no %s: put that file back, or empty the directory, so that the node "+
				"starts anew or joins its cluster",
				raftlog.ErrForeign, dir, name, IdentityFile)
		}
	}
	return nil
}

// Save replaces node.json so that a crash leaves the old one or the new one.
func (id Identity) Save(dir string) error {
	b, err := json.MarshalIndent(id, "", "  ")
	if err == nil && len(id.unknown) > 0 {
		all := maps.Clone(id.unknown)
		if err = json.Unmarshal(b, &all); err == nil {
			b, err = json.MarshalIndent(all, "", "  ")
		}
	}
	if err != nil {
		return err
	}
	path := filepath.Join(dir, IdentityFile)
	if err := fsutil.Replace(path, append(b, '\n')); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// Departed is the error for a node that is no longer in its cluster: why, and what to do.
func Departed(why error, dir string) error {
	return fmt.Errorf("%w; to join again, empty %s and start it with the address of a member to join", why, dir)
}
