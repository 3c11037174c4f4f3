package forward

import (
	"context"
	"errors"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/base/extension"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

// These operations are valid only inside a ONCE request. The payload of OpExecute is a [Request], and that of OpSettle
// is empty. After the status OK, the response to either is a [Response].
const (
	OpExecute = codec.OpWatch + 1
	OpSettle  = codec.OpWatch + 2
)

// ErrUnavailable is the status of an EXECUTE that had no effect, because no leader was able to execute it.
const ErrUnavailable = wire.NotOK

// ErrReplyRefused means that a commit had no effect, because one of its replies could not be stored. The request has
// been canceled, its client session has expired, or there is no room for the reply.
var ErrReplyRefused = errors.New("the cluster does not accept the reply to a forwarded request")

// A Sender is the side of a store that sends requests to the leader. It is safe for concurrent use.
type Sender interface {
	// CanForward reports, without blocking, whether another process may be there to execute requests.
	CanForward() bool
	// Forward sends an encoded Request for client, which may be nil only on a proxy. If the response is lost, Forward
	// sends SETTLE (invariant 3). It returns an encoded Response. It honors the resend.Write of ctx. Any error but an
	// unknown outcome means that nothing has changed.
	Forward(ctx context.Context, client *access.Client, request []byte) (response []byte, err error)
}

// A Node is the side of a cluster node that also receives requests.
type Node interface {
	Sender
	// Execute serves an EXECUTE. A follower passes the request on to the leader.
	Execute(ctx context.Context, from Origin, request []byte) (response []byte, err error)
	// Settle serves a SETTLE.
	Settle(ctx context.Context, id wire.Identity) (response []byte, err error)
	// SetExecutor makes the node execute requests with e, until remove is called.
	SetExecutor(e Executor) (remove func())
}

// An Origin says whose request is being executed.
type Origin struct {
	ID     wire.Identity
	Client *access.Client
}

// An Executor executes a request at the leader. now is the cluster's time, in Unix milliseconds. Any error but
// wire.Disconnected means that nothing has changed.
type Executor func(ctx context.Context, from Origin, now uint64, request []byte) (response []byte, err error)

// SenderOf returns the Sender of store, or nil if it has none. A wrapper has none, even if it embeds a store that has
// one, because it would no longer see all reads and writes.
func SenderOf(store any) Sender { return extension.As[Sender](store) }

// A Reply holds the encrypted results of the request with the given ID.
type Reply struct {
	ID   wire.Identity
	Data []byte
}

type repliesKey struct{}

// WithReplies returns a context with which a node's Commit method also stores replies (invariant 2).
func WithReplies(ctx context.Context, replies []Reply) context.Context {
	return context.WithValue(ctx, repliesKey{}, replies)
}

// RepliesOf returns the replies that [WithReplies] has attached to ctx.
func RepliesOf(ctx context.Context) []Reply {
	replies, _ := ctx.Value(repliesKey{}).([]Reply)
	return replies
}
