package raftstore

import (
	"errors"
	"os"

	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
)

// CheckNode returns an error if Open would refuse the node stored in c.Dir, because the node has a different name or
// log kind, has left its cluster or is too old, or because the caller may not open its files. It changes
// nothing.
func (c Config) CheckNode() error {
	if err := datadir.CheckAccess(c.Dir); err != nil {
		return err
	}
	id, err := datadir.Read(c.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = id.CheckUsable(c.Dir, c.Name)
	}
	if err == nil {
		err = raftlog.CheckKind(c.Dir, raftlog.Kind(c.RaftLog))
	}
	if err == nil {
		err = c.checkOldData(id)
	}
	return err
}
