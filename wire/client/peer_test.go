package client

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// A peer is the server's end of a connection, which the test drives manually.
type peer struct {
	t  *testing.T
	nc net.Conn
	r  *wire.Reader
}

// newConnPair returns a Conn and its peer, connected by a synchronous pipe: a write blocks until the other side has
// read it.
func newConnPair(t *testing.T, cfg ConnConfig) (*Conn, *peer) {
	ours, theirs := net.Pipe()
	c := NewConn(ours, cfg)
	t.Cleanup(func() { _ = theirs.Close(); _ = c.Close() })
	return c, &peer{t: t, nc: theirs, r: wire.NewReader(theirs, wire.Requests)}
}

func (p *peer) request() wire.Message {
	p.t.Helper()
	_ = p.nc.SetReadDeadline(time.Now().Add(testutil.Timeout)) // If this fails, so does the read.
	defer p.nc.SetReadDeadline(time.Time{})
	var m wire.Message
	if err := p.r.Read(&m); err != nil {
		p.t.Errorf("reading a request: %v", err)
	}
	return m
}

func (p *peer) respond(m wire.Message, payload string) {
	p.t.Helper()
	m.Response, m.Payload = true, []byte(payload)
	if _, err := p.nc.Write(wire.AppendMessage(nil, &m)); err != nil {
		p.t.Errorf("writing the response: %v", err)
	}
}

// echo responds to every request with the request's own payload, until the connection is closed.
func (p *peer) echo() {
	for {
		var m wire.Message
		if p.r.Read(&m) != nil {
			return
		}
		m.Response = true
		if _, err := p.nc.Write(wire.AppendMessage(nil, &m)); err != nil {
			return
		}
	}
}

type result struct {
	payload []byte
	err     error
}

// doAsync calls c.Do on a new goroutine and returns a channel that receives the result.
func doAsync(ctx context.Context, c *Conn, op wire.Op, payload string) <-chan result {
	out := make(chan result, 1)
	go func() {
		b, err := c.Do(ctx, op, []byte(payload))
		out <- result{b, err}
	}()
	return out
}

func wantErrors(t *testing.T, got error, all ...error) {
	t.Helper()
	for _, e := range all {
		if !errors.Is(got, e) {
			t.Errorf("error %q is not %q", got, e)
		}
	}
}

func wantNotErrors(t *testing.T, got error, all ...error) {
	t.Helper()
	for _, e := range all {
		if errors.Is(got, e) {
			t.Errorf("error %q is %q", got, e)
		}
	}
}
