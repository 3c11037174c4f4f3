package recoverer

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
	"github.com/distcache/distcache/raftstore/internal/storage/snapstore"
)

// A single survivor needs only its state file, because it gets a new server ID, which has no votes to remember. If its
// Raft log or its snapshot's metadata is damaged, the recovery keeps what is readable and replaces both. The old log is
// deleted before node.json changes, and the new log is created afterwards. After a crash in between, the node therefore
// has no log, does not start, and can be recovered again.

// salvage is like inspect, for a node on which inspect has failed with the error cause. It passes no log to end.
func salvage(ctx context.Context, dir string, id datadir.Identity, cause error,
	end func(*nodeState, *state.Machine, *raftlog.Log) error) (r nodeState, err error) {
	if there, _ := fsutil.Exists(filepath.Join(dir, datadir.StateFile)); !there {
		return r, cause
	}
	m, err := openState(dir)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, m.CloseWithoutFlush()) }()
	r.owner = id.ID()
	r.last, r.term = m.Applied()
	if r.last == 0 {
		return r, cause
	}
	if stored := m.Members(); stored != nil {
		r.members = raft.DecodeConfiguration(stored).Servers
	}
	if err := r.replayReadable(ctx, dir, m, id); err != nil {
		return r, err
	}
	if !hasServer(r.members, id.ID()) { // A node with a peer port replaces this placeholder address when it starts.
		r.members = []raft.Server{{ID: raft.ServerID(id.ID()), Address: "local"}}
	}
	r.logTime, _ = m.Clock()
	r.sessions = m.Len()
	return r, end(&r, m, nil)
}

// replayReadable applies the entries that follow the state file to m, up to the first damaged entry.
func (r *nodeState) replayReadable(ctx context.Context, dir string, m *state.Machine, id datadir.Identity) error {
	log, err := lookAtLog(dir, id)
	if err == nil {
		defer log.Close()
		err = log.CheckOwner()
	}
	if err == nil {
		err = r.replay(ctx, m, log, id.ID())
	}
	if replica.IsSalvageable(err) {
		return nil
	}
	return err
}

// lookAtLog opens the existing Raft log in dir for inspection, whatever its kind.
func lookAtLog(dir string, id datadir.Identity) (*raftlog.Log, error) {
	kind, err := raftlog.KindOf(dir)
	if err != nil {
		return nil, err
	}
	return raftlog.Open(raftlog.Options{Dir: dir, Kind: kind, Self: id.ID(), Recovered: id.Recovered, Look: true})
}

// readIdentity reads node.json in dir. If that file is damaged or missing, readIdentity derives the identity from the
// server ID in the Raft log. A recovery replaces the rest of the identity anyway.
func readIdentity(dir string) (datadir.Identity, error) {
	id, cause := datadir.Read(dir)
	if !errors.Is(cause, datadir.ErrIdentityLost) && !errors.Is(cause, os.ErrNotExist) {
		return id, cause
	}
	log, err := lookAtLog(dir, id)
	if err != nil {
		return id, errors.Join(cause, err)
	}
	defer log.Close()
	owner, err := log.Owner()
	if err != nil || !owner.Valid() {
		return id, errors.Join(cause, err)
	}
	id = datadir.NewIdentity(owner.Name())
	_, id.Incarnation, _ = strings.Cut(string(owner), "/")
	id.Phase = datadir.PhaseMember
	return id, nil
}

// saveWithNewLog saves the recovered identity id, and replaces the node's log and snapshots with an empty log.
func saveWithNewLog(id datadir.Identity, dir string) error {
	kind, err := raftlog.KindOf(dir)
	if err != nil && !errors.Is(err, raftlog.ErrVotesLost) {
		return err
	}
	if err := raftlog.Remove(dir, kind); err != nil {
		return err
	}
	if err := snapstore.Remove(filepath.Join(dir, datadir.SnapshotDir)); err != nil {
		return err
	}
	if err := id.Save(dir); err != nil {
		return err
	}
	return createLog(dir, kind, id.ID(), id.Recovered.Term)
}

// createLog creates an empty log in the given term. If root runs it, the log gets the owner of the state file.
func createLog(dir string, kind raftlog.Kind, self serverid.ID, term uint64) error {
	log, err := raftlog.Open(raftlog.Options{Dir: dir, Kind: kind, Self: self})
	if err != nil {
		return err
	}
	if err := errors.Join(log.Claim(true), log.RaiseTerm(term), log.Close()); err != nil {
		return err
	}
	return chownLikeState(dir, kind.File())
}

// chownLikeState gives the named file or directory in dir the owner of the state file, if this process runs as root.
func chownLikeState(dir, name string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	var like syscall.Stat_t
	if err := syscall.Stat(filepath.Join(dir, datadir.StateFile), &like); err != nil {
		return err
	}
	return filepath.WalkDir(filepath.Join(dir, name), func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(path, int(like.Uid), int(like.Gid)))
	})
}
