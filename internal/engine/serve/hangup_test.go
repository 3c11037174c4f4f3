package serve

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A hangUpSession adds the request "hang up" to the line-based test protocol. It is also that request's response.
type hangUpSession struct{ lineSession }

func (s hangUpSession) Next(b []byte) (int, error) {
	const request = "hang up\n"
	if !bytes.HasPrefix(b, []byte(request)) {
		return s.lineSession.Next(b)
	}
	s.conn.Answer(s)
	s.conn.Answer(text("never sent"))
	return len(request), nil
}

func (s hangUpSession) AppendAnswer(dst []byte) []byte {
	s.conn.HangUpInstead()
	return dst
}

// TestHangUpInstead checks that a client gets exactly the responses that precede the hang-up, whether they are ready or
// still in flight.
func TestHangUpInstead(t *testing.T) {
	for _, earlier := range []string{"say a", "do a"} {
		testutil.RunBubble(t, earlier, func(t *testing.T) {
			l := newLines()
			cfg := l.config()
			cfg.Open = func(c *Conn) Session { return hangUpSession{lineSession{l, c}} }
			s := newServer(t, cfg)
			p := &peer{t, dialPipe(s)}
			p.send(earlier, "say b", "hang up", "say c")
			synctest.Wait()
			if earlier == "do a" {
				l.next(1)["a"].complete("a")
			}
			p.want("a", "b")
			p.wantClosed()
			if n := s.Stats().Untaken; n != 0 {
				t.Errorf("%d bytes of responses have leaked", n)
			}
		})
	}
}
