package admin

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire/store"
)

// RoleMemory is the role of a server that keeps sessions in memory only.
const RoleMemory raftstore.Role = "memory"

// Memory is the [Node] of a server that keeps sessions in memory only. Such a server has no cluster, so most operations
// fail.
type Memory struct {
	Name     string
	Limit    uint64     // maximum number of sessions; 0 means no limit
	Sessions func() int // returns the current number of sessions
	Version  string     // version of dc_server
	Started  time.Time
	Recent   func() *loadstats.Recent // returns recent load statistics; may be nil
	// Records holds the Redis and memcached keys. If it is nil, the /v1/records routes are not served.
	Records store.Keyspace
}

// Status returns the server's status. The fields that describe a cluster are left empty.
func (m Memory) Status() raftstore.Status {
	s := raftstore.Status{Node: m.Name, Role: RoleMemory, Sessions: m.Sessions(), Limit: m.Limit,
		Process: raftstore.Process{Version: m.Version, Uptime: int64(time.Since(m.Started).Seconds())}}
	if m.Recent != nil {
		s.Recent = NewRecent(m.Recent())
	}
	if counter, ok := m.Records.(store.Counter); ok {
		s.Bytes, _ = counter.Size()
		s.Records = min(m.countRecords(), s.Sessions) // A write can happen between the two counts.
	}
	return s
}

// countRecords returns the number of keys in all databases.
func (m Memory) countRecords() (n int) {
	databases, _ := m.Records.Count(context.Background()) // Only a closed store fails, and it has no keys.
	for _, d := range databases {
		n += int(d.Records)
	}
	return n
}

// Dropped returns the number of items that have expired, and the number that were evicted.
func (m Memory) Dropped() (expired, evicted uint64) {
	if counter, ok := m.Records.(evictionCounter); ok {
		return counter.Dropped()
	}
	return 0, 0
}

// Members returns an error, because an in-memory server has no cluster.
func (m Memory) Members(context.Context) ([]raftstore.Member, error) { return nil, errMemory }

// Join returns an error, because an in-memory server cannot join a cluster.
func (m Memory) Join(context.Context, []string, bool) error { return errMemory }

// Leave returns an error, because an in-memory server has no cluster.
func (m Memory) Leave(context.Context) error { return errMemory }

// RemoveNode returns an error, because an in-memory server has no cluster.
func (m Memory) RemoveNode(context.Context, string) error { return errMemory }

// Transfer returns an error, because an in-memory server has no cluster.
func (m Memory) Transfer(context.Context, string) error { return errMemory }

// Grant returns an error, because an in-memory server has no cluster.
func (m Memory) Grant(string) error { return errMemory }

// Compact returns an error, because an in-memory server has no files.
func (m Memory) Compact(context.Context) (raftstore.Compacted, error) {
	return raftstore.Compacted{}, errMemory
}

// Backup returns an error, because an in-memory server does not support backups.
func (m Memory) Backup(context.Context, io.Writer) error { return errMemory }

// Restore returns an error, because an in-memory server does not support backups.
func (m Memory) Restore(context.Context, io.Reader, bool) (raftstore.Restored, error) {
	return raftstore.Restored{}, errMemory
}

// FlushSessions returns an error, because an in-memory server does not support this admin operation.
func (m Memory) FlushSessions(context.Context) (int, error) { return 0, errMemory }

// FlushRecords returns an error, because an in-memory server does not support this admin operation.
func (m Memory) FlushRecords(context.Context) (int, error) { return 0, errMemory }

// Session returns an error, because an in-memory server does not support this admin operation.
func (m Memory) Session(context.Context, []byte, bool) (raftstore.Session, error) {
	return raftstore.Session{}, errMemory
}

// List returns an error, because an in-memory server does not support this admin operation.
func (m Memory) List(context.Context, []byte, int, bool) ([]raftstore.Session, bool, error) {
	return nil, false, errMemory
}

// Remove returns an error, because an in-memory server does not support this admin operation.
func (m Memory) Remove(context.Context, []byte) error { return errMemory }

var errMemory = &Error{
	Code:    http.StatusConflict,
	Message: "this server keeps sessions in memory only, and belongs to no cluster",
	Hint:    "To store sessions on disk and replicate them, start dc_server without -memory.",
}
