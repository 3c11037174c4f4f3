package compat

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/distcache/distcache/internal/test/storetest"
	"github.com/distcache/distcache/internal/test/workload"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file describes the part of the compatibility test data that needs wideLevel: paged collections of every type,
// long and empty keys, and dead items. A dead item has been overwritten or deleted, but is still in the state file,
// where a tombstone marks it.

const (
	wideLevel = 11 // wideLevel is the first cluster level that has pages, long keys and tombstones.
	wideDB    = 2  // wideDB is the Redis database that holds the data of this file.
	// wideRecords is the number of keys that remain in wideDB: five collections, two long keys, the empty key,
	// "overwritten" and "touched".
	wideRecords = 5 + 2 + 1 + 2
	// doomedSession is the name of the session that becomes a dead item.
	doomedSession = "doomed"
)

var (
	longKey    = string(data("long", wire.MaxKey+1))
	longestKey = string(data("longest", wire.MaxWideKey))
)

// wideWrites returns the Redis commands that create the data. Each collection is just large enough to be paged, because
// pages are always encrypted, and so cannot be compressed in the archives.
func wideWrites() [][]string {
	commands := splitCommands(fmt.Sprint("SELECT ", wideDB), "MULTI")
	for _, c := range collectionTypes {
		commands = append(commands, c.commands(1, c.paged)...)
	}
	return append(commands, append(splitCommands("EXEC",
		"XGROUP CREATE stream group 0", "XREADGROUP GROUP group consumer COUNT 30 STREAMS stream >",
		"SET "+longKey+" long", "HSET "+longestKey+" f longest", "SET "+longKey+"deleted x",
		"SET overwritten old", "SET deleted x", "SET touched "+string(data("touched", 2000)),
	), []string{"SET", "", "empty"})...)
}

// wideChanges returns the Redis commands that turn some of the records and pages of wideWrites into dead items.
func wideChanges() [][]string {
	return splitCommands(fmt.Sprint("SELECT ", wideDB),
		"SET overwritten new", "DEL deleted "+longKey+"deleted",
		"HSET hash field000001 changed", "HDEL hash field000002", fmt.Sprintf("SREM set member%020d", 1),
		fmt.Sprintf("ZADD zset -1 member%020d", 100), "LPOP list", "LSET list 100 changed",
		"XDEL stream 50-1", "XACK stream group 1-1",
		fmt.Sprintf("EXPIRE touched %.0f", wire.MaxRecordTimeout.Seconds()/2), "PUBLISH news recorded")
}

// wideQueries returns Redis commands that read back all the data that wideWrites and wideChanges leave.
func wideQueries() [][]string {
	commands := splitCommands(fmt.Sprint("SELECT ", wideDB))
	for _, c := range collectionTypes {
		commands = append(commands, c.readAll(c.key))
	}
	return append(commands, append(splitCommands("DBSIZE",
		"HLEN hash", "SCARD set", "ZCARD zset", "LLEN list", "XLEN stream",
		"HMGET hash field000001 field000002 field000003", fmt.Sprintf("SISMEMBER set member%020d", 2),
		fmt.Sprintf("ZRANK zset member%020d", 100), "LINDEX list 100", "XPENDING stream group", "XINFO GROUPS stream",
		"GET "+longKey, "HGETALL "+longestKey, "MGET overwritten deleted "+longKey+"deleted", "GET touched",
	), []string{"GET", ""}, []string{"EVAL", "return redis.call('TTL', KEYS[1]) > 0", "1", "touched"})...)
}

// addWide writes the data through conn and to. Call [contents.killWide] once the data are in the state file.
func addWide(ctx context.Context, conn *workload.Conn, to store.Store) error {
	return errors.Join(doAll(conn, wideWrites()), to.Add(ctx, id(doomedSession, 32), []byte("x"), week))
}

// killWide overwrites or deletes some of the items that addWide wrote. It notes in c what the store must contain
// afterward.
func (c *contents) killWide(ctx context.Context, conn *workload.Conn, to store.Store) error {
	doomed := id(doomedSession, 32)
	c.Absent.Sessions = append(c.Absent.Sessions, hex.EncodeToString(doomed))
	c.Keyspace.Records += wideRecords
	for _, collection := range collectionTypes {
		c.Keyspace.Paged = append(c.Keyspace.Paged, collection.key)
	}
	return errors.Join(doAll(conn, wideChanges()), to.Remove(ctx, doomed), c.Keyspace.record(conn, wideQueries()))
}

// checkPaged returns an error unless the keys that k.Paged lists are stored in pages, and s has no other pages.
func (k *keyspace) checkPaged(ctx context.Context, s store.Keyspace) error {
	for _, key := range k.Paged {
		roots, err := s.Read(ctx, []store.Name{{DB: wideDB, Key: key}}, store.Values|store.Roots)
		if err != nil {
			return err
		}
		if roots[0].Tree == 0 {
			return fmt.Errorf("the %s is not stored in pages", key)
		}
	}
	return storetest.CheckPages(ctx, s)
}
