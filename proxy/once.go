package proxy

import (
	"errors"
	"time"

	"github.com/distcache/distcache/internal/core/clientsession"
	"github.com/distcache/distcache/wire"
)

// Exactly-once writes
//
// The proxy gives each write an identity, and the cluster records the result under it (Raft thesis, section 6.3). A
// write is doubtful once an attempt has an unknown outcome: that attempt may have been applied, or may still be. The
// invariants for a doubtful write are:
//
//  1. It is resent only under the same identity, and only to a server that deduplicates writes.
//  2. Its client gets either a result from the cluster's state machine, or wire.Disconnected. A server's refusal says
//     nothing about the earlier attempt, and is never passed on.

// isRecorded reports whether err, a server's response to the write op, can only have come from the state machine, which
// first looks up the write's identity. Other responses may be refusals that were made before that lookup.
func isRecorded(op wire.Op, err error) bool {
	switch err {
	case nil, wire.MatchingSession, wire.OtherVersion:
		return true
	case wire.NotOK: // to other writes, it can also mean "no room" or "flushing is not allowed"
		return op == wire.OpRemove || op == wire.OpErase
	}
	return false
}

// deduplicates tells whether the server carries out a write once, however often it is asked for.
func (l *link) deduplicates() bool {
	n, _ := l.conn.StateOps()
	return n > int(wire.OpOnce&0xff)
}

// register makes the proxy a client under whose identity writes are sent, if it is none, through the server in use.
// Until that is done, writes go without one: none waits for it.
func (p *Proxy) register() {
	l := p.current.Load()
	if p.client.Load() != nil || l == nil || !l.deduplicates() {
		return
	}
	p.mu.Lock()
	begin := !p.registering && !time.Now().Before(p.registerAt)
	p.registering = p.registering || begin
	p.mu.Unlock()
	if !begin {
		return
	}
	if _, err := l.conn.Start(wire.OpRegister, nil, p.handleRegisterResponse); err != nil {
		p.handleRegisterResponse(nil, err)
	}
}

// registered takes the answer to a REGISTER.
func (p *Proxy) handleRegisterResponse(payload []byte, err error) {
	var id uint64
	if err == nil {
		id, err = wire.ParseRegistered(payload)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.registering = false
	var refused wire.Status
	switch {
	case err == nil:
		p.client.Store(clientsession.New(id))
	case errors.As(err, &refused):
		p.registerAt = time.Now().Add(p.cfg.Retry)
	}
}

// identify gives a write an identity, if that can be. The result is false if the write may have been carried out under
// one that means nothing to this server.
func (l *link) assignRequestID(c *call) bool {
	if !c.op.Writes() {
		return true
	}
	takes := l.deduplicates()
	if takes && c.session == nil {
		if c.session = c.p.client.Load(); c.session != nil {
			c.number = c.session.Begin()
		}
	}
	c.once = takes && c.session != nil
	return c.once || !c.outcomeUnknown
}

// errOutcomeUnknown is why a write is not sent.
var errOutcomeUnknown = errors.New("it may have been carried out, and the server can't tell")

// request is the message that asks for the call.
func (c *call) request() (op wire.Op, payload []byte) {
	if !c.once {
		return c.op, c.message[wire.OnceOverhead:]
	}
	id := wire.Identity{Client: c.session.ID, Number: c.number, Lowest: c.session.Lowest()}
	wire.AppendOnce(c.message[:0], id, c.op)
	return wire.OpOnce, c.message
}

// forgotten sends a write again that was refused since the servers have forgotten the proxy, unless an attempt before
// may have been carried out.
func (c *call) handleExpiredSession() {
	c.p.client.CompareAndSwap(c.session, nil)
	if c.outcomeUnknown {
		c.refuse()
		return
	}
	c.session.End(c.number)
	c.session = nil
	c.tries++
	c.p.send(c)
}
