package raftlog

import (
	"path/filepath"

	"github.com/hashicorp/raft-wal/metadb"
)

// MainFile returns the path, within the data directory, of a file that stays open for as long as the log does.
func MainFile(k Kind) string {
	if k == WAL {
		return filepath.Join(k.File(), metadb.FileName)
	}
	return k.File()
}

// FileHandle returns a comparable value that changes whenever the log rewrites its files. It waits for a rewrite that
// is in progress.
func (l *Log) FileHandle() any {
	if l.disk.opts.custom {
		return nil // Such files are never rewritten, and their type need not be comparable.
	}
	l.disk.swap.RLock()
	defer l.disk.swap.RUnlock()
	return l.disk.files
}
