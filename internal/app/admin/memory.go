package admin

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire/store"
)

// RoleMemory is the role of a server that keeps sessions in memory only.
const RoleMemory raftstore.Role = "memory"

// Memory is the [Node] of a server that keeps sessions in memory only and so has no cluster.
type Memory struct {
	Name     string
	Limit    uint64     // of sessions, 0 for none
	Sessions func() int // how many there are
	Version  string     // of the program
	Started  time.Time
	Recent   func() *raftstore.Recent // how busy it is; nil: not known
	Records  store.Keyspace           // nil: it can't be asked for records
}

// Status returns the fields that a server without a cluster has.
func (m Memory) Status() raftstore.Status {
	s := raftstore.Status{Node: m.Name, Role: RoleMemory, Sessions: m.Sessions(), Limit: m.Limit,
		Process: raftstore.Process{Version: m.Version, Uptime: int64(time.Since(m.Started).Seconds())}}
	if m.Recent != nil {
		s.Recent = m.Recent()
	}
	return s
}

// Members is refused: there is no cluster.
func (m Memory) Members(context.Context) ([]raftstore.Member, error) { return nil, errMemory }

// Join is refused.
func (m Memory) Join(context.Context, []string, bool) error { return errMemory }

// Leave is refused.
func (m Memory) Leave(context.Context) error { return errMemory }

// RemoveNode is refused.
func (m Memory) RemoveNode(context.Context, string) error { return errMemory }

// Transfer is refused.
func (m Memory) Transfer(context.Context, string) error { return errMemory }

// Grant is refused.
func (m Memory) Grant(string) error { return errMemory }

// Compact is refused.
func (m Memory) Compact(context.Context) (raftstore.Compacted, error) {
	return raftstore.Compacted{}, errMemory
}

// Backup is refused.
func (m Memory) Backup(context.Context, io.Writer) error { return errMemory }

// Restore is refused.
func (m Memory) Restore(context.Context, io.Reader, bool) (raftstore.Restored, error) {
	return raftstore.Restored{}, errMemory
}

// FlushSessions is refused.
func (m Memory) FlushSessions(context.Context) (int, error) { return 0, errMemory }

// FlushRecords is refused.
func (m Memory) FlushRecords(context.Context) (int, error) { return 0, errMemory }

// Session is refused.
func (m Memory) Session(context.Context, []byte, bool) (raftstore.Session, error) {
	return raftstore.Session{}, errMemory
}

// List is refused.
func (m Memory) List(context.Context, []byte, int, bool) ([]raftstore.Session, bool, error) {
	return nil, false, errMemory
}

// Remove is refused.
func (m Memory) Remove(context.Context, []byte) error { return errMemory }

var errMemory = &Error{
	Code:    http.StatusConflict,
	Message: "this server keeps sessions in memory only, and belongs to no cluster",
	Hint:    "To store sessions on disk and replicate them, start dc_server without -memory.",
}
