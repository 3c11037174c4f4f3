// Package dblimit defines the limits that an operator sets for a database, and how they are stored.
//
// A limit is an internal record of database 0 (see package internalkey), so snapshots, recovery and backups carry it
// like any record. The limit is encoded in the record's key, because the state machine cannot read values that are
// encrypted at rest. If concurrent changes leave several records for one database, the newest record applies.
package dblimit

import (
	"encoding/binary"
	"math"
	"strings"

	"github.com/distcache/distcache/internal/base/internalkey"
)

// A Limit restricts one database. The zero value is no restriction.
type Limit struct {
	MaxKeys  int64 `json:"max_keys,omitempty"`  // the maximum number of keys, or 0 for no limit
	MaxBytes int64 `json:"max_bytes,omitempty"` // the maximum total size of keys and values, or 0 for no limit
	// Keep is true if no key of the database is ever evicted. Writes that would exceed a limit are refused instead.
	Keep bool `json:"keep,omitempty"`
	// AllowFlush is true if clients may flush the database through every node and proxy.
	AllowFlush bool `json:"allow_flush,omitempty"`
}

// A Database is the limit and the usage of one database.
type Database struct {
	DB uint8 `json:"db"`
	Limit
	Keys    int64  `json:"keys"`
	Bytes   int64  `json:"bytes"`
	Evicted uint64 `json:"evicted"` // the number of keys that this node has evicted since it started
	// Full is the used fraction of the database's tightest limit, or 0 if it has none. For a kept database, the limits
	// include the part of the cluster's limits that all kept databases share.
	Full float64 `json:"full"`
	// Spared is the fraction of a limit that the database's collections without a TTL use. It is 0 for a kept database.
	Spared float64 `json:"spared,omitempty"`
	// Refused is the number of writes that a limit has refused since this node started. Refusing is the reason if that
	// has happened in the last minute.
	Refused  uint64 `json:"refused,omitempty"`
	Refusing string `json:"refusing,omitempty"`
	// Evicting is the cause and the remedy if the database has lost keys to the cluster's limit in the last ten
	// minutes, or sets without a TTL to any limit.
	Evicting string `json:"evicting,omitempty"`
}

// EvictionMessage is the log message for evictions that an operator has not asked for. Operators alert on its text.
const EvictionMessage = "evicting unexpired sessions or records to stay within -sessions or -max-bytes, or a " +
	"database's limit"

// Databases lists the databases that have keys, a limit or evictions, in ascending order.
type Databases []Database

// List returns the elements of d, which may be nil.
func (d *Databases) List() []Database {
	if d == nil {
		return nil
	}
	return *d
}

// SessionShare returns the part of a cluster's limit, a tenth, down to which TLS sessions are evicted first.
func SessionShare(limit int64) int64 { return limit / 10 }

// KeptShare returns the part of a cluster's limit that the kept databases may use together. It leaves a tenth for TLS
// sessions, and a tenth for the other databases.
func KeptShare(limit int64) int64 { return limit - 2*SessionShare(limit) }

// These are the flags in the key of a limit.
const (
	keepFlag = 1 << iota
	allowFlushFlag
)

// Key returns the key of the record that gives database db the limit l. The key is internalkey.LimitPrefix, one byte
// for db, one byte of flags, and 8 big-endian bytes each for MaxKeys and MaxBytes.
func (l Limit) Key(db uint8) []byte {
	key := append([]byte(internalkey.LimitPrefix), db, 0)
	if l.Keep {
		key[len(key)-1] |= keepFlag
	}
	if l.AllowFlush {
		key[len(key)-1] |= allowFlushFlag
	}
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(key, uint64(l.MaxKeys)), uint64(l.MaxBytes))
}

// Parse is the inverse of [Limit.Key]. It reports whether key is the key of a limit.
func Parse(key string) (db uint8, l Limit, ok bool) {
	rest, ok := strings.CutPrefix(key, internalkey.LimitPrefix)
	if !ok || len(rest) != 18 {
		return 0, l, false
	}
	number := func(at int) int64 { return int64(binary.BigEndian.Uint64([]byte(rest[at:])) & math.MaxInt64) }
	return rest[0], Limit{MaxKeys: number(2), MaxBytes: number(10), Keep: rest[1]&keepFlag != 0,
		AllowFlush: rest[1]&allowFlushFlag != 0}, true
}
