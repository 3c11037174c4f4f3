package proxy

import (
	"errors"
	"time"

	"github.com/distcache/distcache/internal/base/ilist"
	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/core/clientsession"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/store"
)

// A call is one request under way. It belongs to whoever started it or took it off its link.
type call struct {
	p        *Proxy
	op       wire.Op
	message  []byte                               // room for an identity, and the payload
	small    [wire.OnceOverhead + wire.MaxID]byte // message's place, if it fits
	deadline time.Time
	done     store.Completion
	tries    int                 // before this one
	onReply  func([]byte, error) // the method reply, kept because each use of a method as a value allocates

	// Of a write; see once.go.
	session        *clientsession.Session // with number its identity; nil: none
	number         uint64
	once           bool // sent under that identity, as it is now
	outcomeUnknown bool // an attempt before may have been carried out

	// Set by link.start.
	link *link
	uid  uint32
	slot int // of the link's wheel

	ilist.Links[call] // in the link's wheel, under link.mu
}

// canRetryOn reports whether the request may be sent again on l. A read may. A write may if it was sent with an
// identity, and l's server deduplicates writes.
func (c *call) canRetryOn(l *link) bool { return client.IsRead(c.op) || c.once && l.deduplicates() }

// end ends the call with a status, without data.
func (c *call) fail(status error) { c.finish(store.Result{Err: status}) }

// finish ends the call.
func (c *call) finish(r store.Result) {
	if c.session != nil {
		c.session.End(c.number)
	}
	c.done.Done(r)
}

// refuse ends a call that no server can answer, or whose outcome stays unknown.
func (c *call) refuse() {
	if c.outcomeUnknown {
		c.p.unknown.Add(1)
	} else {
		c.p.refused.Add(1)
	}
	c.fail(wire.Disconnected)
}

// send sends the call on the link in use. If that link turns out to be lost, it tries the next.
func (p *Proxy) send(c *call) {
	for ; c.tries <= int(p.maxRetries.Load()); c.tries++ {
		if c.tries > 0 && !time.Now().Before(c.deadline) {
			break
		}
		l := p.current.Load()
		if l == nil {
			break
		}
		if !l.supportKnown(c) {
			p.wg.Go(func() { p.sendRecordRequest(c, l) })
			return
		}
		err := l.start(c)
		if err == nil {
			return
		}
		if errors.Is(err, wire.UnknownRequest) && !c.outcomeUnknown {
			c.fail(wire.UnknownRequest)
			return
		}
		if l.conn.Err() == nil {
			break // too many are under way, or the server can't say what became of the write
		}
		p.markLost(l)
	}
	c.refuse()
}

// sendRecordRequest sends a request for shared state when it is known that the link's server takes such, or that the link is
// lost, so that another server is to be asked.
func (p *Proxy) sendRecordRequest(c *call, l *link) {
	takes, lost := l.supportsRecords(), l.conn.Err() != nil
	switch {
	case p.ctx.Err() != nil, !takes && !lost:
		c.refuse()
		return
	case !takes:
		p.markLost(l)
		c.tries++
	}
	p.send(c)
}

// reply is called by the connection with the answer, or with the reason why there is none.
func (c *call) reply(payload []byte, err error) {
	l := c.link
	l.remove(c)
	if err == nil {
		c.handleResponse(l, payload)
		return
	}
	c.p.markLost(l)
	c.retry(err)
}

// answer passes an answer on to whoever asked, or tries again.
func (c *call) handleResponse(l *link, payload []byte) {
	result, err := client.Decode(c.op, payload)
	switch {
	case err != nil:
		l.conn.Abort(err)
		c.p.markLost(l)
		c.retry(err)
	case result.Err == wire.Disconnected:
		l.bad.Add(1)
		if client.IsRead(c.op) && c.retryElsewhere(l) {
			return
		}
		c.fail(result.Err)
	case c.once && result.Err == wire.UnknownClient:
		c.handleExpiredSession()
	case c.outcomeUnknown && !isRecorded(c.op, result.Err) && !mutant.ForgetUnknown:
		l.good.Add(1)
		c.refuse()
	case result.Err == wire.Full:
		l.good.Add(1)
		c.fail(store.ErrFull)
	default:
		l.good.Add(1)
		c.finish(result)
	}
}

// retry sends the call again, after its connection was lost. A write without an identity of which the server may have
// received some has an unknown fate, and is not sent again.
func (c *call) retry(err error) {
	if c.op.Writes() && !errors.Is(err, client.ErrNotSent) {
		c.outcomeUnknown = true
		if !c.once {
			c.refuse()
			return
		}
	}
	c.p.retried.Add(1)
	c.tries++
	c.p.send(c)
}

// retryElsewhere sends the call to a server that is ready, other than that of l, which could not answer. The result is
// false if there is none.
func (c *call) retryElsewhere(l *link) bool {
	c.tries++
	if c.tries > int(c.p.maxRetries.Load()) || !time.Now().Before(c.deadline) {
		return false
	}
	other := c.p.readyExcept(l.u)
	switch {
	case other == nil:
		return false
	case !other.supportKnown(c):
		c.p.wg.Go(func() {
			if !other.supportsRecords() || other.start(c) != nil {
				c.fail(wire.Disconnected)
			}
		})
	case other.start(c) != nil:
		return false
	}
	c.p.retried.Add(1)
	return true
}
