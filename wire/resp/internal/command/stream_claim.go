package command

import (
	"math"
	"strings"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// A claim holds the options of XCLAIM or XAUTOCLAIM, which transfer pending stream entries to another consumer of the
// group.
type claim struct {
	consumer   []byte // name of the consumer that receives the entries
	minIdle    int64  // minimum milliseconds since an entry's last delivery
	delivered  int64  // delivery time to record for claimed entries, in Unix milliseconds
	retryCount int64  // delivery count to record, or negative to increment the count
	justIDs    bool
	force      bool // whether to also claim entries that are not pending
}

// isIdle reports whether the pending entry p has been idle long enough to be claimed.
func (cl *claim) isIdle(p *collection.Pending, now int64) bool {
	return cl.minIdle <= 0 || now-p.Delivered >= cl.minIdle
}

// take assigns the pending entry p to the consumer of cl, and returns true. p belongs to the consumer group g of the
// stream s. take does nothing and returns false if p has been idle for less than cl.minIdle.
func (c *Call) take(cl *claim, s *openStream, g *collection.Group, p *collection.Pending, now int64) bool {
	if !cl.isIdle(p, now) {
		return false
	}
	consumer := c.consumer(s, g, cl.consumer)
	consumer.Seen = now
	p.Consumer, p.Delivered = consumer, cl.delivered
	switch {
	case cl.retryCount >= 0:
		p.Times = cl.retryCount
	case !cl.justIDs:
		p.Times++
	}
	return true
}

// claimed appends the claimed stream entries to the reply, or only their IDs if justIDs is true.
func (c *Call) claimed(all []collection.Entry, justIDs bool) {
	if !justIDs {
		c.entries(all)
		return
	}
	c.Array(len(all))
	for _, e := range all {
		c.id(e.ID)
	}
}

// xclaim executes XCLAIM key group consumer min-idle-time id [id ...] [IDLE ms] [TIME ms] [RETRYCOUNT count] [FORCE]
// [JUSTID] [LASTID id].
func (c *Call) xclaim() error {
	s, g, err := c.groupToClaim()
	if err != nil {
		return err
	}
	now := c.now()
	cl := claim{consumer: c.Args[3], delivered: now, retryCount: -1}
	var isNumber bool
	if cl.minIdle, isNumber = ParseInt(c.Args[4]); !isNumber {
		return reply.Error("Invalid min-idle-time argument for XCLAIM")
	}
	var ids []collection.ID
	rest := c.Args[5:]
	for ; len(rest) > 0; rest = rest[1:] {
		id, err := parseID(rest[0], 0)
		if err != nil {
			break // The first argument that is not an ID starts the options.
		}
		ids = append(ids, id)
	}
	last, err := cl.options(rest, now)
	if err != nil {
		return err
	}
	changed := last.Compare(g.Last) > 0
	if changed {
		g.Last = last
	}
	if err := c.reserveLookups(s, len(ids)); err != nil {
		return err
	}
	found := s.Find(ids)
	g.Prefetch(ids)
	var all []collection.Entry
	for _, id := range ids {
		e, there := found[id]
		p := g.Find(id)
		switch {
		case !there && p != nil:
			p.Consumer, changed = nil, true
		case there && p == nil && cl.force:
			p = g.Add(id, c.consumer(s, g, cl.consumer))
			// Give the new pending entry a delivery time far in the past, so that it passes the command's min-idle-time
			// check.
			p.Delivered, p.Times = math.MinInt64/2, 1
			fallthrough
		case there && p != nil:
			if c.take(&cl, s, g, p, now) {
				all, changed = append(all, e), true
			}
		}
	}
	c.restampIfLate(s.key, g, all)
	c.claimed(all, cl.justIDs)
	if !changed {
		return nil
	}
	return c.save(s)
}

// options parses the options of XCLAIM into cl, and returns the value of LASTID.
func (cl *claim) options(rest [][]byte, now int64) (last collection.ID, err error) {
	for ; len(rest) > 0; rest = rest[1:] {
		isNumber := true
		option := rest[0]
		switch more := len(rest) > 1; {
		case ArgIs(option, "FORCE"):
			cl.force = true
		case ArgIs(option, "JUSTID"):
			cl.justIDs = true
		case more && ArgIs(option, "IDLE"):
			rest = rest[1:]
			cl.delivered, isNumber = ParseInt(rest[0])
			cl.delivered = now - cl.delivered
		case more && ArgIs(option, "TIME"):
			rest = rest[1:]
			cl.delivered, isNumber = ParseInt(rest[0])
		case more && ArgIs(option, "RETRYCOUNT"):
			rest = rest[1:]
			cl.retryCount, isNumber = ParseInt(rest[0])
		case more && ArgIs(option, "LASTID"):
			rest = rest[1:]
			if last, err = parseID(rest[0], 0); err != nil {
				return last, err
			}
		default:
			return last, reply.Error("Unrecognized XCLAIM option '" + string(option) + "'")
		}
		if !isNumber {
			return last, reply.Error("Invalid " + strings.ToUpper(string(option)) + " option argument for XCLAIM")
		}
	}
	if cl.delivered < 0 || cl.delivered > now {
		// Replace a negative or future delivery time instead of rejecting it, because the client's clock may differ
		// from the server's.
		cl.delivered = now
	}
	return last, nil
}

// xautoclaim executes XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID].
func (c *Call) xautoclaim() error {
	now := c.now()
	cl := claim{consumer: c.Args[3], delivered: now, retryCount: -1}
	var isNumber bool
	if cl.minIdle, isNumber = ParseInt(c.Args[4]); !isNumber {
		return reply.Error("Invalid min-idle-time argument for XAUTOCLAIM")
	}
	from, err := parseStartID(c.Args[5])
	if err != nil {
		return err
	}
	count := int64(100)
	for rest := c.Args[6:]; len(rest) > 0; rest = rest[1:] {
		switch {
		case len(rest) > 1 && ArgIs(rest[0], "COUNT"):
			rest = rest[1:]
			if count, isNumber = ParseInt(rest[0]); !isNumber || count < 1 || count > math.MaxInt64/16 {
				return reply.Error("COUNT must be > 0")
			}
		case ArgIs(rest[0], "JUSTID"):
			cl.justIDs = true
		default:
			return reply.SyntaxError
		}
	}
	s, g, err := c.groupToClaim()
	if err != nil {
		return err
	}
	return c.claimFrom(s, g, &cl, from, count)
}

// claimFrom implements XAUTOCLAIM. It claims up to count pending entries, starting at the ID from, and examines at most
// 10*count entries. The reply has three parts: the next cursor, the claimed entries, and the IDs of pending entries
// that no longer exist in the stream.
func (c *Call) claimFrom(s *openStream, g *collection.Group, cl *claim, from collection.ID, count int64) error {
	attempts := 10 * count
	if cl.minIdle <= 0 {
		attempts = count // Every attempt will succeed.
	}
	// The extra entry provides the next cursor.
	pending, err := c.pendingRange(s, g, pendingQuery{from: from, to: collection.MaxID, limit: attempts + 1})
	if err != nil {
		return err
	}
	// The command stops at the latest when count entries are idle enough, so later entries need not be looked up.
	n := 0
	for idle := int64(0); n < len(pending) && int64(n) < attempts && idle < count; n++ {
		if cl.isIdle(&pending[n], cl.delivered) {
			idle++
		}
	}
	if err := c.reserveLookups(s, n); err != nil {
		return err
	}
	ids := idsOf(pending[:n])
	found := s.Find(ids)
	g.Prefetch(ids)
	var all []collection.Entry
	var gone []collection.ID
	next := 0
	for ; next < n && int64(len(all)+len(gone)) < count; next++ {
		p := g.Add(ids[next], pending[next].Consumer) // This returns the existing pending entry.
		if e, there := found[p.ID]; !there {
			gone = append(gone, p.ID)
			p.Consumer = nil
		} else if c.take(cl, s, g, p, cl.delivered) {
			all = append(all, e)
		}
	}
	c.Array(3)
	if next < len(pending) {
		c.id(pending[next].ID)
	} else {
		c.id(collection.ID{})
	}
	c.restampIfLate(s.key, g, all)
	c.claimed(all, cl.justIDs)
	c.Array(len(gone))
	for _, id := range gone {
		c.id(id)
	}
	if len(all)+len(gone) == 0 {
		return nil
	}
	return c.save(s)
}
