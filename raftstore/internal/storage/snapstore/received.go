package snapstore

import (
	"os"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
)

// Received is the open file of a snapshot received from another node. The state machine installs it by renaming the
// file instead of reading it. The installer must then call Installed or Abandon, or stop the node.
type Received struct {
	*os.File
	// Err is set if the file could not be opened. Store.Open does not return that error, because Raft would not pass it
	// on to the installer. Nor can Store.Open abandon the snapshot itself: its caller may be a former leader's
	// replication, which runs concurrently with the installer.
	Err         error
	Index, Term uint64 // Index and Term identify the last log entry that the snapshot includes.
	Members     raft.Configuration
	store       *Store
}

// open opens the file, and returns its size.
func (r *Received) open() (size int64, err error) {
	r.File, err = os.Open(r.store.path(receivedFile))
	if err != nil {
		return 0, err
	}
	info, err := r.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// Installed records that the received snapshot has become the state file. applied is the index of the last log entry
// that the file contains.
func (r *Received) Installed(applied uint64) error { return r.store.Installed(applied) }

// Abandon makes the previous snapshot the newest again. The received snapshot must not have changed the state file or
// the Raft log. An error only means that the received snapshot remains on disk, so that the next start may install it,
// as after a crash.
func (r *Received) Abandon() error {
	s := r.store
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setNewest(s.previous)
	if err := s.restoreMetaFile(); err != nil {
		return err // Keep the file. Without it, meta.json would say that it has become the state file.
	}
	return fsutil.Remove(s.path(receivedFile))
}

// restoreMetaFile makes meta.json describe s.previous. s.mu must be held.
func (s *Store) restoreMetaFile() error {
	if s.previous.Meta.ID != "" {
		return s.save(s.previous)
	}
	if err := fsutil.Remove(s.path(MetaFile)); err != nil {
		return err
	}
	return fsutil.SyncDir(s.dir)
}
