// Package topology describes a cluster's members and its leader, as far as Redis clients need to know them. Package
// raftstore provides the description, and package resp turns it into the replies and events of Redis Sentinel.
package topology

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/distcache/distcache/wire"
)

// A Source is a store that is one node of a cluster.
type Source interface {
	// Topology returns the node's current view, and a channel that is closed when the view changes. It never blocks.
	// The caller must not modify the view.
	Topology() (View, <-chan struct{})
	// Transfer moves leadership to the named member, or to any other voter if name is empty.
	Transfer(ctx context.Context, name string) error
}

// A View is what one node knows about its cluster. The zero View describes a server that is not in a cluster.
type View struct {
	Self Member // Self is the node itself, which may not be a member yet.
	// Leader is the ID of the leader. It is empty while the node knows no leader, or has not yet received the
	// leader's status.
	Leader  string
	Term    uint64   // Term is the Raft term in which the node last saw a leader.
	Members []Member // Members is sorted by ID, and includes the node itself if it is a member.
}

// A Member is one node of a cluster.
type Member struct {
	ID    string // ID is the Raft server ID.
	Voter bool
	Up    bool // Up is true if the member responded to the latest status request, and was serving clients.
	Addresses
}

// Addresses holds the addresses at which Redis clients reach a node. An address is zero if the node has no such port.
type Addresses struct{ Plain, TLS wire.Address }

// NewAddresses returns the first plaintext address and the first TLS address in list. It ignores the addresses that
// are not [Dialable].
func NewAddresses(list []wire.Address) (a Addresses) {
	for _, at := range slices.Backward(list) {
		switch {
		case !Dialable(at):
		case at.Secure():
			a.TLS = at
		default:
			a.Plain = at
		}
	}
	return a
}

// Dialable reports whether at has a host and a TCP port to which a client can connect.
func Dialable(at wire.Address) bool {
	return at.Network() == "tcp" && !at.AllInterfaces() && at.Port() != 0
}

// ParseAddresses parses the result of [Addresses.String]. The text comes from another node, so invalid addresses are
// ignored.
func ParseAddresses(text string) Addresses {
	var list []wire.Address
	for _, word := range strings.SplitN(text, ",", 3) {
		if at, err := wire.ParseAddress(word); err == nil {
			list = append(list, at)
		}
	}
	return NewAddresses(list)
}

// String returns the addresses separated by a comma, such as "IP:10.0.0.1:6379,TLS:n1.example.org:6380".
func (a Addresses) String() string { return strings.Trim(a.Plain.String()+","+a.TLS.String(), ",") }

// Address returns the TLS address if secure is true, and otherwise the plaintext address.
func (a Addresses) Address(secure bool) wire.Address {
	if secure {
		return a.TLS
	}
	return a.Plain
}

// MaxMasterName is the maximum size in bytes of a master name, by which Sentinel clients refer to a cluster.
const MaxMasterName = 256

// CheckMasterName returns an error unless name can be the first word of a Sentinel event.
func CheckMasterName(name string) error {
	if name == "" || len(name) > MaxMasterName || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' }) {
		return fmt.Errorf("a master name has 1 to %d bytes and no spaces, not %.64q", MaxMasterName, name)
	}
	return nil
}

// Latest holds a node's latest View, and signals its changes. The zero value is ready for concurrent use.
type Latest struct {
	mu      sync.Mutex
	view    View
	changed chan struct{} // closed at the next change; nil until Load is called
}

// Load returns the view, and a channel that is closed when the view changes.
func (l *Latest) Load() (View, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	return l.view, l.changed
}

// Store replaces the view.
func (l *Latest) Store(v View) {
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.view
	same := v.Self == old.Self && v.Leader == old.Leader && v.Term == old.Term && slices.Equal(v.Members, old.Members)
	l.view = v
	if !same && l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}
