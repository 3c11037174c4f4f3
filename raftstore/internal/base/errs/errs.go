// Package errs defines the errors that several packages of a cluster node return or test for. Package raftstore exports
// these errors under the same names.
package errs

import (
	"errors"
	"fmt"
	"strings"
)

var (
	// ErrClosed is returned when the Store has been closed.
	ErrClosed = errors.New("store is closed")
	// ErrInUse is returned when another process has locked the data directory.
	ErrInUse = errors.New("data directory is in use by another process")
	// ErrLeft is returned after this node has left its cluster at its own request.
	ErrLeft = errors.New("this node has left its cluster")
	// ErrRemoved is returned after the other members have removed this node from the cluster.
	ErrRemoved = errors.New("this node was removed from its cluster")
	// ErrNoLeader is returned when no leader could be found in time.
	ErrNoLeader = errors.New("the cluster has no leader")
	// ErrRefused is returned when the leader or this node rejects a request. The wrapping error gives the reason.
	ErrRefused = errors.New("refused")
	// ErrOtherSeal is returned when a node is refused because its seal key (the key for encryption at rest) does not
	// match the cluster's key.
	ErrOtherSeal = errors.New("the seal keys do not match")
)

// Refuse returns an error that wraps ErrRefused and has the formatted text as its reason.
func Refuse(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrRefused, fmt.Sprintf(format, args...))
}

// OtherSeal returns the error for a node that is refused because its encryption key does not match. The error wraps
// both ErrRefused and ErrOtherSeal, and has why as its explanation.
func OtherSeal(why string) error { return fmt.Errorf("%w: %w: %s", ErrRefused, ErrOtherSeal, why) }

// Reason returns the text of err without the "refused: " prefix that Refuse adds.
func Reason(err error) string { return strings.TrimPrefix(err.Error(), ErrRefused.Error()+": ") }
