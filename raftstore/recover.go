package raftstore

import (
	"context"
	"time"

	"github.com/distcache/distcache/raftstore/internal/cluster/recoverer"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// A Recovery is what a node has from which Recover can have its cluster go on.
type Recovery struct {
	Node      string    `json:"node"`
	ID        string    `json:"id"`      // the node's, which the new one replaces
	Before    []string  `json:"before"`  // the members of the cluster, by name
	Members   []string  `json:"members"` // those that it goes on with
	LastIndex uint64    `json:"last_index"`
	LastTerm  uint64    `json:"last_term"`
	Time      time.Time `json:"time"`     // of the last entry that has one
	Sessions  int       `json:"sessions"` // at that time
	Removed   bool      `json:"removed"`  // the node was removed from its cluster
	Done      bool      `json:"done"`     // false: Recover has only looked
}

// ErrNoHistory is the reason for which a cluster can't be recovered from a node.
var ErrNoHistory = recoverer.ErrNoHistory

// Recover has a cluster that has lost its majority for good go on from what one node has, whose data directory this is
// and which does not run. All entries in the node's log count as committed from then on. The node is another server,
// and the only member; others join it as to any cluster. Members of the cluster as it was find out, and end with
// ErrRemoved.
//
// With members, which have new addresses perhaps, the cluster goes on with these survivors: two at most, see package
// recovery. Recover is called for each, with the same members, before any of them is started.
//
// A node that was removed can be recovered too: a member that has gone mad may have had all others removed.
//
// Records get versions that none has had, also not in entries that only the lost members had: somebody may still count
// on one. With two survivors that needs a cluster that has been raised to this version's level; before, they give the
// versions that follow from their logs and from the time.
//
// Recover only looks unless do is true. A crash leaves what there was before, or the recovered node, or one that can
// only be recovered. Errors are ErrInUse, ErrForeign, ErrLeft, ErrNoHistory, ErrRefused with what is wrong with
// members, and those of the files.
func Recover(ctx context.Context, dir string, members []Node, do bool) (Recovery, error) {
	lock, err := datadir.LockNode(dir)
	if err != nil {
		return Recovery{}, err
	}
	defer lock.Close()
	return recoverDir(ctx, dir, members, do, nil)
}

// recoverDir is Recover in a directory that is locked. open is for the log; nil: raftlog.OpenFiles.
func recoverDir(ctx context.Context, dir string, members []Node, do bool, open recoverer.OpenFiles) (Recovery, error) {
	list := make([]recoverer.Member, len(members))
	for i, m := range members {
		list[i] = recoverer.Member(m)
	}
	found, err := recoverer.Recover(ctx, dir, list, do, open)
	return Recovery(found), err
}
