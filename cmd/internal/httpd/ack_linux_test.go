package httpd

import (
	"log/slog"
	"net"
	"net/http"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestHandshakeIsAcknowledged(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := New(http.NotFoundHandler(), slog.New(slog.DiscardHandler), testutil.Timeout)
		var serving sync.WaitGroup
		defer serving.Wait()
		defer s.http.Close()
		testutil.WantHandshakeAcknowledged(t, func(l net.Listener) {
			serving.Go(func() {
				if err := s.Serve(l); err != nil {
					t.Error(err)
				}
			})
		})
	})
}
