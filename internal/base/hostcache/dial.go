package hostcache

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"
)

const (
	// dialLookupWait is how long Dial waits for a DNS lookup, counted from the lookup's start, before it uses the last
	// known addresses. It is shorter than the timeout of the dial with which a voter checks whether its leader has
	// died.
	dialLookupWait = 50 * time.Millisecond
	// attemptDelay is how long Dial waits for one address before it also tries the next, as in RFC 8305.
	attemptDelay = 250 * time.Millisecond
	// maxStaleConns limits how many connections per host name are tracked because they were opened without a fresh DNS
	// answer. The next answer closes them if it lacks their address. Older connections have usually been closed, and
	// are forgotten.
	maxStaleConns = 16
)

var errMoved = errors.New("the host name has new addresses")

// A DialFunc connects to one IP address of a host. It may be called concurrently, and after Dial has returned (see
// ipversion.go). It must return once ctx is done.
type DialFunc func(ctx context.Context, ip netip.Addr) (net.Conn, error)

// A connection is the result of a DialFunc.
type connection struct {
	ip   netip.Addr
	conn net.Conn
	err  error
}

// Dial connects to one of the addresses of host by calling dial. If all addresses fail, it returns the first error. If
// DNS returns other addresses in the meantime, Dial starts again with the new addresses.
func (c *Cache) Dial(ctx context.Context, host string, version int, dial DialFunc) (net.Conn, error) {
	e, l, err := c.refresh(host, version, freshFor)
	if err == nil {
		err = c.await(ctx, e, l, l.began.Add(dialLookupWait), netip.Addr.IsValid)
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	for {
		c.mu.Lock()
		addresses, fresh := e.candidates()
		moved, worked := e.moved, e.Worked
		c.mu.Unlock()
		preferVersion(addresses, worked)
		limit := fallbackLimit{worked: worked, base: dial}
		first := dialAny(ctx, addresses, moved, limit.dial)
		if first.err == nil {
			c.connected(e, first, fresh)
		} else if limit.hasExpired() {
			c.probeOtherVersion(e, dial)
		}
		if first.err != errMoved {
			return first.conn, first.err
		}
	}
}

// connected records a new connection to one of the addresses of e. fresh is true if a recent DNS answer has listed that
// address.
func (c *Cache) connected(e *entry, to connection, fresh bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !fresh {
		e.stale = append(e.stale[max(0, len(e.stale)+1-maxStaleConns):], to)
	}
	if e.Worked != to.ip {
		e.Worked, c.file.dirty = to.ip, true
		c.save()
	}
}

// dialAny tries the addresses in order, and returns the first connection that succeeds. It starts the next attempt when
// an attempt fails, or after attemptDelay. addresses must not be empty. dialAny fails with errMoved once the channel
// moved is closed, which means that the host's addresses have changed.
func dialAny(ctx context.Context, addresses []netip.Addr, moved <-chan struct{}, dial DialFunc) connection {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results, returned := make(chan connection), make(chan struct{})
	defer close(returned)
	attempt := func(ip netip.Addr) {
		conn, err := dial(ctx, ip)
		select {
		case results <- connection{ip, conn, err}:
		case <-returned:
			if err == nil {
				conn.Close()
			}
		}
	}
	var firstErr error
	for started, failed := 0, 0; failed < len(addresses); {
		var next <-chan time.Time
		if started < len(addresses) {
			go attempt(addresses[started])
			started++
			next = time.After(attemptDelay)
		}
		select {
		case r := <-results:
			if r.err == nil {
				return r
			}
			failed++
			if failed == 1 {
				firstErr = r.err
			}
		case <-next:
		case <-moved:
			return connection{err: errMoved}
		}
	}
	return connection{err: firstErr}
}
