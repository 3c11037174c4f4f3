package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
)

// ErrDiverged matches the error of a node whose state differs from that of a majority of its cluster. It also matches
// raftlog.ErrForeign: the directory needs an operator, and a restart does not help.
var ErrDiverged error = divergedError{}

type divergedError struct{}

func (divergedError) Error() string        { return "this node's data have diverged from its cluster's" }
func (divergedError) Is(target error) bool { return target == raftlog.ErrForeign }

// A Divergence records in node.json why a server has stopped serving for good.
type Divergence struct {
	// Server is the server that diverged. A recovery gives the node another ID, to which the record does not apply.
	Server serverid.ID `json:"server"`
	Reason string      `json:"reason"`
	Peers  []string    `json:"peers"` // are the addresses of the other members
}

// diverged reports whether the node has stopped because it differs from its cluster.
func (id Identity) diverged() bool { return id.Diverged != nil && id.Diverged.Server == id.ID() }

// Err returns an ErrDiverged with the reason and the remedy for the node in dir.
func (d *Divergence) Err(dir string) error {
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	return fmt.Errorf("%w: %s. It has stopped serving and keeps its files. To make it rejoin with the cluster's data, "+
		"run this command and then start the node again: dc_admin rejoin -data %s", ErrDiverged, d.Reason, quote(dir))
}

var shellSafe = regexp.MustCompile(`^[\w./@%+=:,-]+$`)

// quote returns s as one word for a shell.
func quote(s string) string {
	if shellSafe.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// Quarantine moves the files of a diverged node into the subdirectory kept, and makes the node a new server that joins
// its former peers. The caller holds the directory's lock. node.json changes last, so after an interruption the node
// still refuses to start, and Quarantine can be called again.
func Quarantine(dir string) (kept string, err error) {
	id, err := Read(dir)
	if err != nil {
		return "", err
	}
	if !id.diverged() {
		return "", errs.Refuse("node %s in %s has not stopped as diverged: start it as it is", id.Name, dir)
	}
	kept = filepath.Join(dir, "diverged-"+id.Incarnation)
	if err := os.MkdirAll(kept, 0o700); err != nil {
		return "", err
	}
	if err := id.Save(kept); err != nil {
		return "", err
	}
	for _, name := range append(raftlog.Names(), StateFile, SnapshotDir) {
		err := os.Rename(filepath.Join(dir, name), filepath.Join(kept, name))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", err
		}
	}
	if err := errors.Join(fsutil.SyncDir(kept), fsutil.SyncDir(dir)); err != nil {
		return "", err
	}
	next := NewIdentity(id.Name)
	next.Join = id.Diverged.Peers
	return kept, next.Save(dir)
}
