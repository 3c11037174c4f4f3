package peerrpc

import (
	"log/slog"
	"net"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestCloseWithStuckConnection checks that Service.Close returns even if a peer blocks the TLS shutdown of its
// connection.
func TestCloseWithStuckConnection(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := NewService(Options{Logger: slog.New(slog.DiscardHandler)})
		ours, theirs := net.Pipe()
		defer ours.Close()
		c := testutil.NewStuckTLS(theirs)
		go s.Serve(c, "n2/00000002", "")
		<-c.Stuck
		testutil.Returns(t, "closing the service", s.Close)
	})
}
