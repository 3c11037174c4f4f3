package boltlog

import (
	"encoding/binary"
	"reflect"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// prefetch reads the pages that a deletion of the entries from first to last needs. Old entries have often left the
// page cache. Without prefetch, the deletion would read them one at a time while it holds bbolt's write lock, and every
// append would wait. prefetch is only an optimization, and ignores errors.
func (l *Log) prefetch(first, last uint64) {
	if l.db == nil {
		return
	}
	var keys [][]byte
	for index := first; index <= last; index++ {
		keys = append(keys, binary.BigEndian.AppendUint64(nil, index))
	}
	_ = boltfile.View(l.db, func(tx *bbolt.Tx) error {
		logs := tx.Bucket([]byte(logsBucket))
		boltfile.Prefetch(logs, l.path, keys)
		for _, key := range keys {
			// Get loads the page that holds the key, but not the pages of the value.
			logs.Get(key)
		}
		return nil
	})
}

// databaseOf returns the bbolt database inside s, or nil if this version of raft-boltdb keeps it elsewhere. The library
// has no accessor for it. Its method GetLog cannot be used to prefetch, because it reads whole entries, which is many
// times what a deletion needs.
func databaseOf(s *raftboltdb.BoltStore) *bbolt.DB {
	field := reflect.ValueOf(s).Elem().FieldByName("conn")
	if !field.IsValid() || field.Type() != reflect.TypeFor[*bbolt.DB]() {
		return nil
	}
	return (*bbolt.DB)(field.UnsafePointer())
}
