package snoop_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/snoop"
)

// TestUnanswered checks the output when the server closes a connection without responding. The line that reports the
// close must include the cause returned by the callback Config.Unanswered.
func TestUnanswered(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		server := testutil.Listen(t, "tcp")
		go func() {
			for {
				c, err := server.Accept()
				if err != nil {
					return
				}
				_, _ = io.ReadFull(c, make([]byte, 10)) // read only part of the request
				c.Close()
			}
		}()
		s := start(t, "tcp", server.Addr(), snoop.Config{
			Unanswered: func(context.Context) error { return errors.New("it speaks TLS") },
		})
		c := dialClient(t, s.addr)
		if err := c.Have(t.Context(), []byte("id")); err == nil {
			t.Error("Have succeeded, want an error")
		}
		c.Close()
		s.stop()
		for _, e := range only(s.out.events(t), "close") {
			if strings.HasSuffix(e.Reason, "by the server (it speaks TLS)") {
				return
			}
		}
		t.Errorf("got %s", s.out)
	})
}
