package offline

import (
	"context"
	"time"

	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/cluster/recoverer"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// A Recovery describes the surviving node from which [Recover] restarts a cluster.
type Recovery struct {
	Node      string    `json:"node"`
	ID        string    `json:"id"`      // the node's Raft server ID before the recovery
	Before    []string  `json:"before"`  // the names of the members before the recovery
	Members   []string  `json:"members"` // the names of the members after the recovery
	LastIndex uint64    `json:"last_index"`
	LastTerm  uint64    `json:"last_term"`
	Time      time.Time `json:"time"`     // the latest timestamp in the node's log
	Sessions  int       `json:"sessions"` // the number of sessions that were still valid at the log's latest timestamp
	Removed   bool      `json:"removed"`  // whether the node had been removed from its cluster
	Done      bool      `json:"done"`     // whether the recovery was performed; false after a dry run

	// Passwords holds the number of passwords of each name that has any in the node's access rules. The node may have
	// missed their removal.
	Passwords map[string]int `json:"password_counts,omitempty"`
	// RulesUnread reports whether Passwords is unknown, because the access rules are encrypted or damaged.
	RulesUnread bool `json:"rules_unread,omitempty"`
}

// ErrNoHistory is returned by Recover if the node has no Raft history from which to recover a cluster.
var ErrNoHistory = recoverer.ErrNoHistory

// Recover restarts a cluster that has permanently lost its quorum, using the data of the stopped node in dir. If apply
// is false, Recover is a dry run and changes nothing.
//
// All entries in the node's log count as committed. The node gets a new Raft server ID and becomes the only member;
// other nodes then join it as usual. Members of the old cluster stop with ErrRemoved when they find out. A node that
// was removed from its cluster can be recovered too, because a faulty member may have removed all the others.
//
// A single survivor can be recovered even if its Raft log is damaged or missing. It keeps the data of its state file,
// and of the readable log entries that directly follow. A damaged or missing node.json is rebuilt from the Raft log.
//
// To continue with up to two survivors, or with new addresses, list the survivors in members. Call Recover for each
// survivor, with the same members, before starting any of them.
//
// Later writes get record versions that were never used, even by log entries that only the lost members had, because a
// client may still hold such a version. With two survivors, this guarantee requires data of level 10 or above. At level
// 9, versions are derived from the survivors' logs and the time.
//
// After a crash during Recover, the directory holds the old node, the recovered node, or a node that must be recovered
// again. Recover returns ErrInUse, ErrForeign, ErrLeft, ErrNoHistory, ErrRefused if members is invalid, or a file
// error.
func Recover(ctx context.Context, dir string, members []raftstore.Node, apply bool) (Recovery, error) {
	lock, err := datadir.LockForRecovery(dir)
	if err != nil {
		return Recovery{}, err
	}
	defer lock.Close()
	list := make([]recoverer.Member, len(members))
	for i, m := range members {
		list[i] = recoverer.Member(m)
	}
	found, err := recoverer.Recover(ctx, dir, list, apply, nil)
	return Recovery(found), err
}
