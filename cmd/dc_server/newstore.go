package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/raftstore"
)

// A node whose data directory has no store begins with an empty one. Where the directory is misspelled, or its disk is
// not mounted, that looks as if all sessions were lost, and a cluster gets a new node in the place of the old one.
//
// Somebody has to be asked then, and a daemon has no terminal. So the question is an error that ends the start, and
// says how to answer it: whoever wants a new store makes its directory. Only what is installed as a service asks, which
// $STATE_DIRECTORY tells, and only if there are signs of another store: a first boot finds none. Whoever starts a node
// by hand has just typed the directory; the log says that the store is new, and -check says it before.

// A beginning is a store that is not there yet.
type pendingStore struct {
	dir          string // absolute
	missing      bool   // there is no such directory
	previous     string // where this node's store may be instead; empty: nowhere
	missingMount string // where the disk that had the store is not mounted; empty: it is, or there was none
}

// begins looks whether a start would make a new store; nil if not.
func (o *options) detectNewStore() *pendingStore {
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil // raftstore.Open says what is wrong
	}
	if name, err := raftstore.NodeName(dir); err != nil || name != "" {
		return nil
	}
	_, err = os.Stat(dir)
	b := &pendingStore{dir: dir, missing: errors.Is(err, fs.ErrNotExist)}
	last, mount := lastStoreLocation()
	if last == dir && mount != "" && mount != mountPoint(mount) {
		b.missingMount = mount
	}
	if last == "" {
		last = o.findSiblingStore(dir)
	}
	if last == dir || last != "" && !raftstore.InUse(last) {
		b.previous = last
	}
	return b
}

// beside is a data directory next to this one that is of a node of this name and is not in use.
func (o *options) findSiblingStore(dir string) string {
	list, err := os.ReadDir(filepath.Dir(dir))
	if err != nil {
		return ""
	}
	for _, e := range list {
		path := filepath.Join(filepath.Dir(dir), e.Name())
		if name, err := raftstore.NodeName(path); err == nil && name == o.Name && !raftstore.InUse(path) {
			return path
		}
	}
	return ""
}

// ask is the question whether an installed service may begin with a new store; nil if there is nothing to ask.
func (o *options) checkNewStoreAllowed() error {
	b := o.detectNewStore()
	if b == nil || config.StateDir() == "" {
		return nil
	}
	createHint := fmt.Sprintf("For a new, empty store, make the directory: \"install -d -m 700 -o %s %s\".",
		tlsconf.UserName(o.daemon.User()), b.dir)
	switch {
	case b.missingMount != "": // the service is started again until the disk is there
		return config.Hint(fmt.Errorf("the disk of the data directory %s is not mounted at %s", b.dir, b.missingMount),
			"Mount it, and the service goes on. For a new, empty store without that disk, remove %s.", locationPath())
	case b.missing && b.previous == b.dir:
		return config.Hint(fmt.Errorf("%w: %s is gone, where this service had its sessions",
			raftstore.ErrForeign, b.dir), "Put it back. %s", createHint)
	case b.missing && b.previous != "":
		return config.Hint(fmt.Errorf("%w: there is no %s, and this service has its sessions in %s",
			raftstore.ErrForeign, b.dir, b.previous), "If the name is misspelled, correct -data. To take the sessions "+
			"along, move that directory. %s", createHint)
	case b.missing && !filepath.IsAbs(o.Dir):
		return config.Hint(config.Usagef("-data %s is a relative path, and would be %s for this service", o.Dir, b.dir),
			"Give the whole path, or none for %s.", config.StateDir())
	}
	return nil
}

// locationFile is where an installed service notes which data directory it has, if that is not its state directory. A name
// that begins with a dot is in no store's way.
const locationFile = ".data-directory"

func locationPath() string { return filepath.Join(config.StateDir(), locationFile) }

// lastStoreLocation is where an installed service had its store last, and where the disk of that was mounted.
func lastStoreLocation() (dir, mount string) {
	home := config.StateDir()
	if home == "" {
		return "", ""
	}
	if b, err := os.ReadFile(locationPath()); err == nil {
		dir, mount, _ = strings.Cut(strings.TrimSpace(string(b)), "\n")
		return dir, mount
	}
	if name, err := raftstore.NodeName(home); err == nil && name != "" {
		return home, mountPoint(home)
	}
	return "", ""
}

// saveStoreLocation notes where the store is that has been opened.
func (o *options) saveStoreLocation() error {
	home := config.StateDir()
	dir, err := filepath.Abs(o.Dir)
	if home == "" || err != nil {
		return err
	}
	if dir == filepath.Clean(home) {
		if err := os.Remove(locationPath()); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	if last, mount := lastStoreLocation(); last == dir && mount == mountPoint(dir) {
		return nil
	}
	return os.WriteFile(locationPath(), []byte(dir+"\n"+mountPoint(dir)+"\n"), 0o600)
}

// mountPoint is where the file system of a path begins. What is not there yet counts as its parent.
func mountPoint(path string) string {
	device := func(path string) (uint64, bool) {
		var st syscall.Stat_t
		err := syscall.Stat(path, &st)
		return uint64(st.Dev), err == nil
	}
	dev, exists := device(path)
	for path != "/" {
		parentDev, ok := device(filepath.Dir(path))
		if exists && (!ok || parentDev != dev) {
			return path
		}
		path, dev, exists = filepath.Dir(path), parentDev, ok
	}
	return path
}
