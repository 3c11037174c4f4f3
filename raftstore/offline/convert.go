package offline

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
	"github.com/distcache/distcache/raftstore/internal/storage/snapstore"
)

// A Conversion is the result of [ConvertLog].
type Conversion struct {
	From, To    raftstore.LogKind // the kinds of the Raft log before and after the conversion
	Done        bool              // false if the log already was of the requested kind
	Entries     uint64            // the number of entries copied
	First, Last uint64            // the indexes of the first and the last entry copied
	Bytes       int64             // the total size of the copied entries' data
	Term        uint64            // the node's current Raft term
}

// ConvertLog converts the Raft log of the stopped node in dir to the kind to. It is safe to interrupt, even by a crash:
// either the old or the new log is then intact, and the next ConvertLog or Open removes the leftovers.
//
// ConvertLog returns ErrInUse if the node is running, ErrForeign if dir has no log or two logs, or a file error.
func ConvertLog(ctx context.Context, dir string, to raftstore.LogKind) (Conversion, error) {
	nothing := Conversion{From: raftstore.LogWAL - to, To: to}
	lock, err := datadir.LockNode(dir)
	if err != nil {
		return nothing, err
	}
	defer lock.Close()
	if _, err := datadir.Read(dir); errors.Is(err, raftstore.ErrLater) {
		return nothing, err
	}
	c, err := raftlog.Convert(ctx, dir, raftlog.Kind(to), func() (uint64, error) {
		snapshots, err := snapstore.Open(filepath.Join(dir, datadir.SnapshotDir), nil)
		if err != nil {
			return 0, fmt.Errorf("cannot open the snapshot directory: %w", err)
		}
		return snapshots.Newest(), nil
	})
	return Conversion{From: raftstore.LogKind(c.From), To: to, Done: c.Done, Entries: c.Entries, First: c.First,
		Last: c.Last, Bytes: c.Bytes, Term: c.Term}, err
}
