package compat

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// contents describes the test data that an earlier release stored in a node. It lists the entries that the node must
// have, and the entries that it must not have.
type contents struct {
	Sessions []session `json:"sessions"`
	Records  []record  `json:"records"`
	Absent   struct {
		Sessions []string `json:"sessions"` // IDs of removed or expired sessions, in hex
		Records  []string `json:"records"`  // keys of deleted records
	} `json:"absent"`
	// Keyspace describes the recorded Redis data. It is nil for the first release.
	Keyspace *keyspace `json:"keyspace,omitempty"`

	// The following fields are empty for the releases below accessLevel.

	Access        map[string]any `json:"access,omitempty"` // the access rules, as "dc_admin access list" prints them
	ClusterID     string         `json:"cluster_id,omitempty"`
	RecoveredFrom string         `json:"recovered_from,omitempty"`

	Limits map[uint8]raftstore.Limit `json:"limits,omitempty"` // empty for the releases below limitsLevel
}

type session struct {
	ID     string `json:"id"` // the session ID, in hex
	Size   int    `json:"size"`
	SHA256 string `json:"sha256"`
}

type record struct {
	Key     string `json:"key"`
	Size    int    `json:"size"`
	SHA256  string `json:"sha256"`
	Flags   uint32 `json:"flags"`
	Version uint64 `json:"version"`
	Lasts   bool   `json:"lasts"` // whether the record has no TTL
}

func readContents(path string) (c contents, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return c, err
	}
	return c, json.Unmarshal(b, &c)
}

func (c *contents) write(path string) error {
	b, err := json.MarshalIndent(c, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, b, 0o644)
}

// data returns size bytes of highly compressible data that are derived from name.
func data(name string, size int) []byte {
	sum := sha256.Sum256([]byte(name))
	line := []byte(hex.EncodeToString(sum[:]))
	return bytes.Repeat(line, size/len(line)+1)[:size]
}

func id(name string, size int) []byte {
	sum := sha512.Sum512([]byte(name))
	return sum[:size]
}

func sumOf(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// checkStatus returns nil if err is one of the wanted statuses, or if err is nil and no status is wanted. Otherwise it
// returns an error that describes the mismatch.
func checkStatus(what string, err error, want ...wire.Status) error {
	for _, status := range want {
		if errors.Is(err, status) {
			return nil
		}
	}
	if err == nil && len(want) == 0 {
		return nil
	}
	return fmt.Errorf("%s: %v, want %v", what, err, want)
}

const week = wire.MaxTimeout - time.Second

func (c *contents) add(ctx context.Context, to store.Store, name string, idSize, size int) error {
	value := data(name, size)
	c.Sessions = append(c.Sessions, session{hex.EncodeToString(id(name, idSize)), size, sumOf(value)})
	return checkStatus("ADD "+name, to.Add(ctx, id(name, idSize), value, week))
}

// addInitialSessions stores three sessions, which TestRecord later uses to exercise backup and restore.
func (c *contents) addInitialSessions(ctx context.Context, to store.Records) error {
	for i := range 3 {
		if err := c.add(ctx, to, fmt.Sprintf("r%d", i), 32, 100); err != nil {
			return err
		}
	}
	return nil
}

// fill writes test data to the store, using every kind of request and a range of data sizes that covers each storage
// layout. It notes in c what the store must contain afterward.
func (c *contents) fill(ctx context.Context, to store.Records) error {
	sizes := [][2]int{ // sizes of the ID and of the data, in bytes
		{32, 1}, {32, 160}, {32, 200}, {16, 2000}, {64, 2048}, {1, 2049}, {32, 5000}, {32, codec.MaxAddData},
	}
	for i := range 20 {
		size := [2]int{32, 200}
		if i < len(sizes) {
			size = sizes[i]
		}
		if err := c.add(ctx, to, fmt.Sprintf("s%d", i), size[0], size[1]); err != nil {
			return err
		}
	}
	gone := [][]byte{id("gone0", 32), id("gone1", 32), id("over", 32)}
	err := checkStatus("duplicate ADD", to.Add(ctx, id("s1", 32), []byte("x"), time.Second), wire.MatchingSession)
	for _, id := range gone[:2] {
		err = errors.Join(err, checkStatus("ADD", to.Add(ctx, id, []byte("x"), week)),
			checkStatus("REMOVE", to.Remove(ctx, id)))
	}
	err = errors.Join(err, checkStatus("ADD", to.Add(ctx, gone[2], []byte("x"), 100*time.Millisecond)))
	for _, id := range gone {
		c.Absent.Sessions = append(c.Absent.Sessions, hex.EncodeToString(id))
	}
	if err == nil {
		err = c.fillRecords(ctx, to)
	}
	// Wait for the session to expire, so that the Raft log contains its removal.
	for err == nil && to.Have(ctx, gone[2]) == nil {
		time.Sleep(10 * time.Millisecond)
	}
	return err
}

func (c *contents) fillRecords(ctx context.Context, to store.Records) error {
	_, err := to.Put(ctx, []byte("cleared"), wire.Record{Value: []byte("x")}, wire.Condition{})
	if err := errors.Join(checkStatus("STORE", err), checkStatus("CLEAR", to.Clear(ctx))); err != nil {
		return err
	}
	for _, r := range []struct {
		key   string
		size  int
		flags uint32
		life  time.Duration
	}{
		{"login:1", 0, 0, 0}, {"login:2", 10, 7, 0}, {strings.Repeat("k", wire.MaxKey), 300, 1<<32 - 1, 0},
		{"lock", 5, 0, wire.MaxRecordTimeout / 2}, {"large", 6000, 1, 0}, {"counter", 2, 0, 0},
	} {
		is := wire.Record{Value: data(r.key, r.size), Flags: r.flags, Timeout: r.life}
		version, err := to.Put(ctx, []byte(r.key), is, wire.Condition{If: wire.IfAbsent})
		for n := 0; err == nil && r.key == "counter" && n < 42; n++ {
			version, err = to.Put(ctx, []byte(r.key), is, wire.Condition{If: wire.IfVersion, Version: version})
		}
		if err := checkStatus("STORE of "+r.key, err); err != nil {
			return err
		}
		c.Records = append(c.Records, record{r.key, r.size, sumOf(is.Value), r.flags, version, r.life == 0})
	}
	_, err = to.Put(ctx, []byte("erased"), wire.Record{Value: []byte("x")}, wire.Condition{})
	c.Absent.Records = []string{"cleared", "erased"}
	return errors.Join(checkStatus("STORE", err),
		checkStatus("ERASE", to.Erase(ctx, []byte("erased"), wire.Condition{})))
}

// verify returns an error that lists every difference between the expected contents c and the store. If the data was
// restored from a backup, it ignores record versions, because a restore changes them.
func (c *contents) verify(ctx context.Context, in store.Records, restored bool) error {
	var wrong []error
	bad := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }
	for _, s := range c.Sessions {
		id, _ := hex.DecodeString(s.ID)
		if got, err := in.Get(ctx, id); err != nil || sumOf(got) != s.SHA256 {
			bad("session %.12s is missing or wrong: got %d bytes, %v", s.ID, len(got), err)
		}
	}
	for _, s := range c.Absent.Sessions {
		id, _ := hex.DecodeString(s)
		if err := in.Have(ctx, id); !errors.Is(err, wire.NotOK) {
			bad("removed session %.12s: got %v, want not found", s, err)
		}
	}
	for _, r := range c.Records {
		got, err := in.Load(ctx, []byte(r.Key), true)
		if err != nil || sumOf(got.Value) != r.SHA256 || got.Flags != r.Flags || (got.Timeout == 0) != r.Lasts ||
			got.Version != r.Version && !restored {
			bad("record %.12s: %d bytes, flags %d, version %d, expires in %v, %v", r.Key, len(got.Value), got.Flags,
				got.Version, got.Timeout, err)
		}
	}
	for _, key := range c.Absent.Records {
		if _, err := in.Load(ctx, []byte(key), false); !errors.Is(err, wire.NotOK) {
			bad("deleted record %s: got %v, want not found", key, err)
		}
	}
	if c.Keyspace != nil {
		wrong = append(wrong, c.Keyspace.check(ctx, in))
	}
	return errors.Join(wrong...)
}

// items returns the number of sessions and records.
func (c *contents) items() int {
	n := len(c.Sessions) + len(c.Records) + len(c.Limits)
	if c.Keyspace != nil {
		n += c.Keyspace.Records
	}
	if c.Access != nil {
		n++ // All rules are in one record.
	}
	return n
}
