package admin

import (
	"context"
	"net/http"
	"time"

	"github.com/distcache/distcache/raftstore"
)

// verifyTimeout bounds a verification, during which every member keeps a read transaction open.
const verifyTimeout = time.Hour

// A Verifier is a Node that can compare the contents of its cluster's members.
type Verifier interface {
	Verify(ctx context.Context) (raftstore.Verification, error)
}

type verifyRequest struct{}

// verify runs a verification. Unlike a change, it is canceled when its client goes away.
func (s *Server) verify(w http.ResponseWriter, r *http.Request) {
	operationHandler(s, r.Context(), verifyTimeout, func(ctx context.Context, _ verifyRequest) (any, error) {
		node, ok := s.node.(Verifier)
		if !ok {
			return nil, errMemory
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(s.readCtx, cancel)()
		return node.Verify(ctx)
	})(w, r)
}

// Verify compares the contents of all members at one log index. Canceling ctx cancels the verification.
func (c *Client) Verify(ctx context.Context) (v raftstore.Verification, err error) {
	err = c.call(ctx, http.MethodPost, "/v1/verify", verifyRequest{}, &v)
	return v, err
}
