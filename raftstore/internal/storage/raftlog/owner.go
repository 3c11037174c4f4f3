package raftlog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// ownerKey is the stable store key that holds the ID of the server that owns the log.
var ownerKey = []byte("ServerID")

// CheckExists returns an ErrForeign error if dir has no log. Call it before Open, which would create an empty log: a
// node that has voted or acknowledged entries must not start with an empty log.
func CheckExists(dir string, kind Kind) error {
	// Check the temporary names too, because Open can finish an interrupted conversion of the log.
	for _, name := range Names() {
		if there, err := isNonEmpty(filepath.Join(dir, name)); there || err != nil {
			return err
		}
	}
	return VotesLost(kind)
}

// Claim checks that the Raft log belongs to this server. The argument fresh says that the node has never voted or
// acknowledged a log entry.
//
// Claim makes this server the owner of a new log, provided that fresh is true. It also takes over the log that this
// node wrote under its previous server ID, before a recovery from quorum loss.
//
// Claim returns ErrForeign if another server owns the log. A new log on a node that is not fresh also gives ErrForeign,
// because the node must have lost its earlier log.
func (l *Log) Claim(fresh bool) error {
	owner, err := l.Owner()
	if err != nil {
		return err
	}
	switch {
	case owner == l.self:
		return nil
	case l.recovered.Continues(owner):
		if err := l.disk.forgetEnd(); err != nil { // The recovery has accepted the loss of any entries.
			return err
		}
	case owner != "":
		return l.CheckOwner()
	case !fresh:
		return VotesLost(l.kind)
	}
	return l.Set(ownerKey, []byte(l.self))
}

// CheckOwner returns an error that wraps ErrForeign and ErrOtherServer if the log belongs to another server.
func (l *Log) CheckOwner() error {
	owner, err := l.Owner()
	if err != nil {
		return err
	}
	if owner == "" || owner == l.self || l.recovered.Continues(owner) {
		return nil
	}
	return fmt.Errorf("%w: its %s belongs to server %s, but its node.json belongs to server %s: %w",
		ErrForeign, l.kind.File(), owner, l.self, ErrOtherServer)
}

// Owner returns the ID of the server that owns the log, or "" if the log has no owner yet.
func (l *Log) Owner() (serverid.ID, error) {
	owner, err := l.Get(ownerKey)
	if err != nil {
		return "", fmt.Errorf("raft log: %w", err)
	}
	return serverid.ID(owner), nil
}

// ErrOtherServer is wrapped by the error about a log that another server owns.
var ErrOtherServer = errors.New("the files of two nodes are mixed")

// ErrVotesLost is wrapped by the errors from VotesLost.
var ErrVotesLost = errors.New("its votes are lost")

// VotesLost returns the error for a node that may have voted but whose log, which records its votes, is missing.
func VotesLost(kind Kind) error {
	return fmt.Errorf("%w: this node's %s is missing or empty: %w", ErrForeign, kind.File(), ErrVotesLost)
}

// isNonEmpty reports whether path is a non-empty file or directory.
func isNonEmpty(path string) (bool, error) {
	fi, err := os.Stat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return false, nil
	case err != nil:
		return false, wrapLogError(err)
	case !fi.IsDir():
		return fi.Size() > 0, nil
	}
	names, err := os.ReadDir(path)
	return len(names) > 0, wrapLogError(err)
}
