package admin

import (
	"context"
	"net/http"
)

type terminatingRequest struct{}

// markTerminating handles POST /v1/terminating; see [raftstore.Store.MarkTerminating]. It does nothing on a server that
// has no cluster.
func (s *Server) markTerminating(context.Context, terminatingRequest) (any, error) {
	if node, ok := s.node.(interface{ MarkTerminating() }); ok {
		node.MarkTerminating()
	}
	return struct{}{}, nil
}

// MarkTerminating makes the node tell the other members that it is about to be stopped. The mark lasts until the node
// restarts.
func (c *Client) MarkTerminating(ctx context.Context) error {
	return c.call(ctx, http.MethodPost, "/v1/terminating", terminatingRequest{}, nil)
}
