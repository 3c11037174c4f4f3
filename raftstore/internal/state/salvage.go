package state

import (
	"context"
	"io"
	"slices"
	"sync/atomic"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// This file writes a backup of the intact items of a damaged state file. The invariants are:
//
//  1. The index in memory decides which items exist. The file's structure and metadata are not trusted, so damage can
//     neither revive a deleted item nor hide an item unnoticed.
//  2. A value from the file is used only if its checksum matches. The checksum covers the item's version.
//  3. A large collection is saved with all of its pages, or not at all.
//  4. Internal records, such as the access rules, are never lost, because their values are in memory.

// Salvage is like Backup, but leaves out the sessions and records that are damaged, and adds their number to lost. It
// does not write to the state file. It blocks the machine while it copies the list of all items.
func (m *Machine) Salvage(now uint64, ahead int64, h backup.Header, lost *atomic.Uint64) (io.ReadCloser, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err != nil {
		return nil, m.err
	}
	h.Time = backup.Shift(now, -ahead)
	h.Level = m.c.level
	h.Index = m.c.applied
	s := &salvage{
		pages:   make(map[[keySize]byte][][keySize]byte),
		values:  make(map[[keySize]byte][]byte),
		origins: make(map[[keySize]byte][keySize]byte),
		cache:   m.cache,
		ahead:   ahead,
		lost:    lost,
	}
	for _, in := range m.c.spaces.keyed {
		s.list(in, now)
	}
	_, r, err := m.openStream(forBackup, func(_ context.Context, tx *bbolt.Tx, w io.Writer) error {
		return s.write(tx.Bucket(sessionsBucket), w, h)
	})
	return r, err
}

// A salvage lists the items that existed when Machine.Salvage was called. It identifies each item by the key that the
// item has in the state file, or will have after the next flush.
type salvage struct {
	keys    [firstPages][][keySize]byte       // keys lists the sessions and records of each namespace.
	pages   map[[keySize]byte][][keySize]byte // pages lists the pages of each large collection.
	values  map[[keySize]byte][]byte          // values holds the values that were in memory.
	origins map[[keySize]byte][keySize]byte   // origins says where the values of touched records are; see touch.go.

	cache *cache // cache may still have a value that the file has lost.
	ahead int64  // ahead is the number of milliseconds by which log time leads the wall clock.
	lost  *atomic.Uint64
}

// list adds the items of a namespace that have not expired at time now. The caller must hold Machine.mu.
func (s *salvage) list(in *space, now uint64) {
	keys := make([][keySize]byte, 0, in.index.len())
	for _, r := range in.index.order {
		x := in.index.at(r)
		if x.expiry <= now || x.staging {
			continue
		}
		key := s.locate(in, r)
		keys = append(keys, key)
		if number := x.ownedTree(); number != 0 {
			for page := range in.forest.trees[number].pages {
				s.pages[key] = append(s.pages[key], s.locate(in.forest.pages, page))
			}
		}
	}
	s.keys[in.at] = keys
}

// locate notes where the value of item r is, and returns the item's key.
func (s *salvage) locate(in *space, r ref) [keySize]byte {
	x := in.index.at(r)
	key := sessionKey(x.expiry, x.seq)
	switch {
	case x.internal:
		s.values[key] = in.internal[string(in.index.appendID(nil, r))]
	case x.place == onDisk:
	case in.unflushed[r] != nil:
		s.values[key] = in.unflushed[r]
	default:
		s.origins[key] = in.origins[r]
	}
	return key
}

// write writes the backup to w. items is the state file's bucket of items.
func (s *salvage) write(items *bbolt.Bucket, w io.Writer, h backup.Header) error {
	out, err := backup.NewWriter(w, h)
	if err != nil {
		return err
	}
	for in, keys := range s.keys {
		slices.SortFunc(keys, compareKeys) // Read the file sequentially.
		for _, key := range keys {
			records, intact := s.readWithPages(items, Space(in), key)
			if !intact {
				s.lost.Add(1)
				continue
			}
			for i := range records {
				if err := out.Add(&records[i]); err != nil {
					return err
				}
			}
		}
	}
	return out.Close()
}

// readWithPages returns a session or record, followed by its pages if it has any. It reports whether all are intact.
func (s *salvage) readWithPages(items *bbolt.Bucket, in Space, key [keySize]byte) ([]backup.Record, bool) {
	root, intact := s.read(items, in, key)
	if !intact {
		return nil, false
	}
	records := []backup.Record{root}
	for _, pageKey := range s.pages[key] {
		page, intact := s.read(items, pagesOf(in), pageKey)
		if !intact {
			return nil, false
		}
		records = append(records, page)
	}
	return records, true
}

// read returns one item from memory or from the state file, and reports whether it is intact.
func (s *salvage) read(items *bbolt.Bucket, in Space, key [keySize]byte) (backup.Record, bool) {
	expiry, seq := splitKey(key[:])
	value := s.values[key]
	if value == nil {
		value, _ = s.cache.get(seq)
	}
	x, intact := itemOf(value)
	if !intact {
		if origin, touched := s.origins[key]; touched {
			key = origin
		}
		// If bbolt panics on a damaged page, intact stays false.
		_ = boltfile.Mapped(func() error {
			x, intact = readRecord(key[:], boltfile.Get(items, key[:]))
			return nil
		})
	}
	return x.backupRecord(in, backup.Shift(expiry, -s.ahead)), intact
}
