package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
)

// A Dir is the data directory of a running node: nobody else may use it. Any goroutine may call its methods.
type Dir struct {
	path string
	lock *os.File

	saving sync.Mutex // held while node.json is written
	mu     sync.Mutex // never held while a disk is waited for
	id     Identity
}

// Open makes a directory, unless it is there, and takes its lock. The identity is that of nobody until Load.
func Open(path string) (*Dir, error) {
	lock, err := Lock(path)
	if err != nil {
		return nil, err
	}
	return &Dir{path: path, lock: lock}, nil
}

// Close ends the lock.
func (d *Dir) Close() { d.lock.Close() }

// Load reads node.json, or makes one for a node of this name where there is none.
func (d *Dir) Load(name string) error {
	id, err := load(d.path, name)
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.id = id
	return nil
}

// Identity is what node.json says.
func (d *Dir) Identity() Identity {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.id
}

// ChangeIfServer is Change of what a server has come to, unless the node has become another server meanwhile.
func (d *Dir) ChangeIfServer(server serverid.ID, f func(*Identity)) error {
	return d.Change(func(id *Identity) {
		if id.ID() == server {
			f(id)
		}
	})
}

// Change changes node.json. An error is raftlog.ErrDisk: what the file says then is not known.
func (d *Dir) Change(f func(*Identity)) error {
	d.saving.Lock()
	defer d.saving.Unlock()
	id := d.Identity()
	f(&id)
	if err := id.Save(d.path); err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrDisk, err)
	}
	d.mu.Lock()
	d.id = id
	d.mu.Unlock()
	return nil
}

// Renew makes the node another server, with an ID of its own, which is to join through these addresses, if there are
// any. seals tells that it has a seal key. No replica may run on the directory. Empty is to be called next; Discard is
// set until then, so that the next start makes good an interruption. An error is raftlog.ErrDisk.
func (d *Dir) ResetIdentity(join []string, seals bool) error {
	return d.Change(func(id *Identity) {
		*id = NewIdentity(id.Name)
		id.Join, id.Discard = join, true
		if seals {
			now := time.Now().UTC().Truncate(time.Second)
			id.SealedSince = &now // in no file, since there are none
		}
	})
}

// Empty removes the replica's files after Renew. An error is raftlog.ErrDisk.
func (d *Dir) Empty() error {
	for _, name := range append(raftlog.Names(), StateFile, SnapshotDir) {
		if err := os.RemoveAll(filepath.Join(d.path, name)); err != nil {
			return fmt.Errorf("%w: discard the node's state: %w", raftlog.ErrDisk, err)
		}
	}
	if err := fsutil.SyncDir(d.path); err != nil {
		return fmt.Errorf("%w: discard the node's state: %w", raftlog.ErrDisk, err)
	}
	return d.Change(func(id *Identity) { id.Discard = false })
}

// InUse tells whether a process has a data directory open, as far as this user may know. It changes nothing.
func InUse(dir string) bool {
	f, err := os.Open(filepath.Join(dir, lockFile))
	if err != nil {
		return false
	}
	defer f.Close()
	return errors.Is(unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB), unix.EWOULDBLOCK)
}
