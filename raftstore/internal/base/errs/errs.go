// Package errs has the errors that several packages of a node return or tell apart. Package raftstore gives them to its
// callers under the same names.
package errs

import (
	"errors"
	"fmt"
	"strings"
)

var (
	// ErrClosed is returned when the Store has been closed.
	ErrClosed = errors.New("store is closed")
	// ErrInUse is returned when another process has the data directory.
	ErrInUse = errors.New("data directory is in use by another process")
	// ErrLeft is why a node is not in its cluster any more: it left.
	ErrLeft = errors.New("this node has left its cluster")
	// ErrRemoved is why a node is not in its cluster any more: the others have removed it.
	ErrRemoved = errors.New("this node was removed from its cluster")
	// ErrNoLeader is returned when no leader could be found in time.
	ErrNoLeader = errors.New("the cluster has no leader")
	// ErrRefused is returned, with the reason, when the leader or the node itself will not do what it was asked for.
	ErrRefused = errors.New("refused")
	// ErrOtherSeal is the reason for which a node is refused whose seal key does not fit that of the cluster.
	ErrOtherSeal = errors.New("the seal keys do not fit")
)

// Refuse is an ErrRefused with its reason.
func Refuse(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrRefused, fmt.Sprintf(format, args...))
}

// OtherSeal is an ErrRefused because of an ErrOtherSeal.
func OtherSeal(why string) error { return fmt.Errorf("%w: %w: %s", ErrRefused, ErrOtherSeal, why) }

// Reason is a refusal's text without that of ErrRefused.
func Reason(err error) string { return strings.TrimPrefix(err.Error(), ErrRefused.Error()+": ") }
