// Package admin implements the HTTP and JSON API through which an operator manages a running node. The API has its own
// listener, separate from the client port. dc_server runs a [Server], and dc_admin uses a [Client].
//
// The file docs/reference/admin-api.md lists the routes, with their roles, requests and responses.
package admin

import (
	"context"

	"github.com/distcache/distcache/raftstore"
)

// A Node is the cache node that a Server manages. Its methods may be called concurrently, and must return when their
// context is done. Error messages are shown to the operator, so they must not contain session data. If an error has a
// method Hint() string, the hint is shown below the message.
type Node interface {
	Status() raftstore.Status
	Members(ctx context.Context) ([]raftstore.Member, error)
	// Join adds this standalone node to the cluster that peers belong to. It fails if the node has sessions of its own,
	// unless discard is set.
	Join(ctx context.Context, peers []string, discard bool) error
	// Leave removes this node from its cluster. The node then stops.
	Leave(ctx context.Context) error
	// RemoveNode removes the named node from the cluster.
	RemoveNode(ctx context.Context, name string) error
	// Transfer transfers leadership to the named node, or to any suitable node if name is empty.
	Transfer(ctx context.Context, name string) error
	// Grant allows the named node to join the cluster once within the next hour.
	Grant(name string) error
	// Compact shrinks this node's files by removing the free space in them.
	Compact(ctx context.Context) (raftstore.Compacted, error)

	Sessions
}

type joinRequest struct {
	Peers   []string `json:"peers"`
	Discard bool     `json:"discard"`
}

type leaveRequest struct{}

type removeRequest struct {
	Name  string `json:"name"`
	Force bool   `json:"force,omitempty"`
}

type transferRequest struct {
	Name string `json:"name"`
}

type grantRequest struct {
	Name string `json:"name"`
}

type compactRequest struct {
	Purge bool `json:"purge,omitempty"`
}

// A purger is a Node that can erase deleted data from all its files.
type purger interface {
	Purge(ctx context.Context) (raftstore.Compacted, error)
}

var _ purger = (*raftstore.Store)(nil)

// An Error is the JSON response to a failed admin request.
type Error struct {
	Message string `json:"error"`
	Hint    string `json:"hint,omitempty"` // advice for the operator
	Code    int    `json:"-"`              // HTTP status code
}

func (e *Error) Error() string { return e.Message }
