package admin

import (
	"context"
	"net/http"
	"time"

	"github.com/distcache/distcache/raftstore"
)

// verifyTimeout limits the duration of "dc_admin verify". A limit is needed because every member keeps a read
// transaction open during the verification.
const verifyTimeout = time.Hour

// A Verifier is a Node that can compare the contents of its cluster's members.
type Verifier interface {
	Verify(ctx context.Context) (raftstore.Verification, error)
}

type verifyRequest struct{}

// verify handles POST /v1/verify, which compares the contents of all members. Unlike a change of the cluster, it is
// canceled when the client disconnects.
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
