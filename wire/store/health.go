package store

import "errors"

// A Readier is a [Store] that can report whether it is able to serve requests. Servers use it for health checks such as
// Redis PING. A store that does not implement Readier is always considered ready.
type Readier interface {
	// Ready returns nil if the store can serve requests now. Otherwise it returns an error that matches [ErrDown] or
	// [ErrBehind] and explains the cause to an operator.
	//
	// Ready may be called for every PING, so it must not wait for the network, a disk or other callers. Its result may
	// be up to a second old. It must be safe for concurrent use.
	Ready() error
}

var (
	// ErrDown is returned by [Readier.Ready] when the store is unavailable: its cluster has no leader, the node cannot
	// reach the leader, or a proxy cannot reach any of its servers.
	ErrDown = errors.New("not ready")
	// ErrBehind is returned by [Readier.Ready] while the node is still catching up with its cluster.
	ErrBehind = errors.New("catching up")
)

// Ready returns the result of s.Ready if s implements [Readier], and nil otherwise.
func Ready(s Store) error {
	if r, ok := s.(Readier); ok {
		return r.Ready()
	}
	return nil
}
