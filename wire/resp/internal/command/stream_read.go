package command

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// xreadOptions holds the parsed arguments of XREAD or XREADGROUP.
type xreadOptions struct {
	keys, ids       [][]byte
	firstKey        int   // index of the first key in the command's arguments
	count           int64 // maximum entries per stream, or 0 for no limit
	blocks          bool
	timeout         time.Duration
	group, consumer []byte
	noAck           bool

	// bytesLeft is how many more bytes XREADGROUP may write before it reaches the size limit of one commit.
	bytesLeft int
	served    bool // served is true once this XREADGROUP command has delivered entries from at least one stream.
}

// parseXRead parses the arguments of XREAD or XREADGROUP: [GROUP group consumer] [COUNT count] [BLOCK ms] [NOACK]
// STREAMS key [key ...] id [id ...].
func parseXRead(args [][]byte) (r xreadOptions, err error) {
	grouped, isNumber := ArgIs(args[0], "xreadgroup"), true
	const only = "The %s option is only supported by XREADGROUP. You called XREAD instead."
	for i := 1; i < len(args) && r.firstKey == 0; i++ {
		switch more := len(args) - i - 1; {
		case ArgIs(args[i], "BLOCK") && more > 0:
			i++
			r.blocks = true
			if r.timeout, err = parseBlockMillis(args[i]); err != nil {
				return r, err
			}
		case ArgIs(args[i], "COUNT") && more > 0:
			i++
			if r.count, isNumber = ParseInt(args[i]); !isNumber {
				return r, reply.NotInteger
			}
			r.count = max(r.count, 0)
		case ArgIs(args[i], "STREAMS") && more > 0:
			if more%2 != 0 {
				return r, reply.Error("Unbalanced XREAD list of streams: for each stream key an ID or '$' must be " +
					"specified.")
			}
			r.firstKey = i + 1
			r.keys, r.ids = args[r.firstKey:r.firstKey+more/2], args[r.firstKey+more/2:]
		case ArgIs(args[i], "GROUP") && more > 1:
			if !grouped {
				return r, reply.Error(fmt.Sprintf(only, "GROUP"))
			}
			r.group, r.consumer = args[i+1], args[i+2]
			i += 2
		case ArgIs(args[i], "NOACK"):
			if !grouped {
				return r, reply.Error(fmt.Sprintf(only, "NOACK"))
			}
			r.noAck = true
		default:
			return r, reply.SyntaxError
		}
	}
	switch {
	case r.firstKey == 0:
		return r, reply.SyntaxError
	case grouped && r.group == nil:
		return r, reply.Error("Missing GROUP option for XREADGROUP")
	}
	return r, nil
}

// parseBlockMillis parses the value of a BLOCK option, a timeout in milliseconds. A value of 0 means to block forever.
func parseBlockMillis(arg []byte) (time.Duration, error) {
	switch n, isNumber := ParseInt(arg); {
	case !isNumber:
		return 0, reply.Static("-ERR timeout is not an integer or out of range\r\n")
	case n < 0:
		return 0, reply.Static("-ERR timeout is negative\r\n")
	case n == 0:
		return Forever, nil
	default:
		return time.Duration(min(n, Forever.Milliseconds())) * time.Millisecond, nil
	}
}

// readKeys returns the indexes of the key arguments of XREAD or XREADGROUP.
func readKeys(args [][]byte) (indexes []int) {
	r, _ := parseXRead(args)
	for i := range r.keys {
		indexes = append(indexes, r.firstKey+i)
	}
	return indexes
}

// A streamCursor is the position from which XREAD or XREADGROUP reads one stream. The command returns the entries whose
// IDs are greater than the cursor's ID.
type streamCursor struct {
	*openStream
	after   collection.ID
	group   *collection.Group // the consumer group for XREADGROUP, or nil for XREAD
	history bool              // whether to read the consumer's pending entries instead of new entries
}

// ConsumerGroup returns the group that the XREADGROUP command args names. It returns nil for XREAD.
func ConsumerGroup(args [][]byte) []byte {
	r, _ := parseXRead(args)
	return r.group
}

// xread executes XREAD and XREADGROUP.
func (c *Call) xread() error {
	r, err := parseXRead(c.Args)
	switch {
	case err != nil:
		return err
	case r.blocks && c.InScript:
		return reply.Error(string(c.Args[0]) + " command is not allowed with BLOCK option from scripts")
	case c.Waited && r.count == 0:
		r.count = 1000 // Like Redis, return at most 1,000 entries to a client that has been blocked and gave no COUNT.
	}
	streams := make(map[string]*openStream)
	parts := make([]streamCursor, len(r.keys))
	repeatedBytes := 0
	for i, key := range r.keys {
		s := streams[string(key)]
		if s == nil {
			if s, err = c.streamToRead(key); err != nil {
				return err
			}
			streams[string(key)] = s
		} else {
			repeatedBytes += len(valueOf(s.old))
		}
		if repeatedBytes > MaxReply {
			// Reject a command that names large streams repeatedly. Reading them thousands of times would take minutes.
			return reply.Static("-LIMIT these streams are too large: name each only once\r\n")
		}
		if parts[i], err = c.parseCursor(&r, i, s); err != nil {
			return err
		}
	}
	start, n := len(c.Out), 0
	r.bytesLeft = wire.MaxChange - len(parts)*codec.StateOverhead
	for i := 0; i < len(parts) && !c.ReplyFull; i++ {
		before := len(c.Out)
		if err := c.readCursor(&r, &parts[i]); err != nil {
			return err
		}
		if len(c.Out) > before {
			n++
		}
	}
	if n == 0 {
		c.replyEmpty()
		return nil
	}
	var head []byte
	if c.RESP3 {
		head = c.AppendMap(head, n)
	} else {
		head = reply.AppendHeader(head, '*', n)
	}
	c.Out = slices.Insert(c.Out, start, head...)
	for _, p := range parts {
		if p.delivered {
			p.delivered = false // Save each stream only once, even if the command names it twice.
			if err := c.save(p.openStream); err != nil {
				return err
			}
		}
	}
	c.Outcome = wire.OK // Count the command as a cache hit in the statistics, even if some of its streams do not exist.
	return nil
}

// streamToRead opens the stream at key for XREAD or XREADGROUP. A key of another type normally causes an error. If the
// command is being retried after blocking, such a key is treated as missing instead.
func (c *Call) streamToRead(key []byte) (*openStream, error) {
	s, err := c.stream(key)
	if err == errType && c.Waited {
		s, err = &openStream{Stream: new(collection.Stream), key: key}, nil
	}
	return s, err
}

// parseCursor returns the position from which to read stream s, given the command's i-th ID argument.
func (c *Call) parseCursor(r *xreadOptions, i int, s *openStream) (p streamCursor, err error) {
	p.openStream = s
	if r.group != nil {
		p.group = s.Group(r.group)
		switch {
		case p.group != nil:
		case c.Waited && s.old == nil:
			return p, reply.CodedError("UNBLOCKED", "the stream key no longer exists")
		case c.Waited:
			return p, reply.CodedError("NOGROUP", "the consumer group this client was blocked on no longer exists")
		default:
			return p, reply.CodedError("NOGROUP", fmt.Sprintf("No such key '%s' or consumer group '%s' in "+
				"XREADGROUP with GROUP option", s.key, r.group))
		}
	}
	switch id := string(r.ids[i]); {
	case id == "$" && r.group != nil:
		return p, reply.Error("The $ ID is meaningless in the context of XREADGROUP: you want to read the history of " +
			"this consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just " +
			"return an empty result set.")
	case id == "$":
		// Replace "$" with the current last ID, so that retries after blocking read from the same position.
		p.after = s.Last
		if c.Queue != nil {
			r.ids[i] = []byte(s.Last.String())
		}
	case id == ">" && r.group == nil:
		return p, reply.Error("The > ID can be specified only when calling XREADGROUP using the " +
			"GROUP <group> <consumer> option.")
	case id == ">":
	default:
		p.after, err = parseID(r.ids[i], 0)
		p.history = r.group != nil
	}
	return p, err
}

// readCursor appends the stream's key and its entries after cursor p to the reply. It appends nothing if there are no
// new entries. For XREADGROUP it also marks the entries as delivered.
func (c *Call) readCursor(r *xreadOptions, p *streamCursor) error {
	if p.group != nil && !p.history {
		p.after = p.group.Last
	}
	switch {
	case p.history:
		r.limitToFit(p, nil, c.now())
		return c.history(r, p, c.startDelivery(r, p))
	case p.Top().Compare(p.after) <= 0:
		return nil
	case p.group == nil:
		c.streamKey(p)
		return c.entryRange(p.openStream, p.after.Next(), collection.MaxID, r.count, false)
	}
	all, err := c.entriesToDeliver(r, p)
	if err != nil || len(all) == 0 {
		return err
	}
	consumer := c.startDelivery(r, p)
	if !r.noAck {
		ids := make([]collection.ID, len(all))
		for i, e := range all {
			ids[i] = e.ID
		}
		p.group.Prefetch(ids)
	}
	for _, e := range all {
		p.Deliver(p.group, e.ID)
		if !r.noAck {
			pending := p.group.Add(e.ID, consumer)
			pending.Consumer = consumer
			pending.Delivered = c.now()
			pending.Times = 1
		}
	}
	c.entries(all)
	c.restampIfLate(p.key, p.group, all)
	return nil
}

// streamKey starts the part of an XREAD or XREADGROUP reply that belongs to the stream of p.
func (c *Call) streamKey(p *streamCursor) {
	if !c.RESP3 {
		c.Array(2)
	}
	c.Bulk(p.key)
}

// startDelivery starts the part of an XREADGROUP reply that belongs to the stream of p. It returns the consumer, which
// it creates if necessary, and marks the consumer as seen.
func (c *Call) startDelivery(r *xreadOptions, p *streamCursor) *collection.Consumer {
	c.streamKey(p)
	p.delivered = true
	consumer := c.consumer(p.openStream, p.group, r.consumer)
	consumer.Seen = c.now()
	return consumer
}

// entriesToDeliver returns the entries after cursor p that XREADGROUP will deliver, and reserves memory for delivering
// them. It returns fewer entries than the client asked for if they would not fit into one commit or one reply.
func (c *Call) entriesToDeliver(r *xreadOptions, p *streamCursor) ([]collection.Entry, error) {
	i, j := p.Span(p.after.Next(), collection.MaxID, r.count, false)
	if i == j || !c.mayTake(p.key, j-i) {
		return nil, nil
	}
	n, cost := j-i, p.entryCost()
	if p.IsPaged() {
		n = min(n, c.maxDelivery(r, p))
		if !r.noAck {
			cost = pagedLookupCost
		}
		if n < 1 && r.served {
			return nil, nil
		}
		n = max(n, 1)
	}
	if err := c.Reserve(n * cost); err != nil {
		return nil, err
	}
	return r.limitToFit(p, p.Slice(i, i+n), c.now()), nil
}

// maxDelivery returns how many entries of the paged stream of p one XREADGROUP can deliver within the limits of one
// reply, one commit and the server's memory budget. The result may be 0 or negative. It rests on the average size of an
// entry, so it uses only half of the reply and of the budget.
func (c *Call) maxDelivery(r *xreadOptions, p *streamCursor) int {
	const replyOverhead = 64 // typical bytes that RESP adds to an entry
	size := p.Size()/max(p.Len(), 1) + replyOverhead
	// An entry is in memory once in its page, and then in the copies of the reply.
	memory := (c.Memory.Limit()/2 - c.Memory.Used()) / (pagedLookupCost + (1+ReplyCopies)*size)
	n := min(memory, (MaxReply/2-len(c.Out))/size)
	if !r.noAck {
		n = min(n, r.bytesLeft/p.group.PendingSize(p.Top(), c.now()))
	}
	return n
}

// limitToFit returns as many of the leading entries as XREADGROUP can deliver. Delivery makes the stored stream larger,
// because the entries are recorded as pending. Neither the stream nor the whole commit may exceed its size limit.
// limitToFit subtracts the bytes that it uses from r.bytesLeft.
//
// If the command has delivered nothing yet, limitToFit returns at least one entry. A completely full stream therefore
// causes an error instead of appearing empty.
func (r *xreadOptions) limitToFit(p *streamCursor, entries []collection.Entry, now int64) []collection.Entry {
	size := collection.MaxReadOverhead + len(r.consumer)
	if !p.delivered {
		size += len(valueOf(p.old)) + p.PathSize()
	}
	limit := min(r.bytesLeft, wire.MaxLongValue)
	n := 0
	for ; n < len(entries); n++ {
		cost := 0
		if !r.noAck {
			cost = p.group.PendingSize(entries[n].ID, now)
		}
		if size+cost > limit && (n > 0 || r.served) {
			break
		}
		size += cost
	}
	if n > 0 || p.history {
		r.bytesLeft -= size
		r.served = true
	}
	return entries[:n]
}

// history appends up to r.count of the consumer's pending entries to an XREADGROUP reply, and marks them as delivered
// again. An entry that has been deleted from the stream is returned with its ID but no fields.
func (c *Call) history(r *xreadOptions, p *streamCursor, consumer *collection.Consumer) error {
	q := pendingQuery{from: p.after.Next(), to: collection.MaxID, only: consumer, limit: cmp.Or(r.count, math.MaxInt64)}
	if p.IsPaged() {
		q.limit = min(q.limit, int64(max(c.maxDelivery(r, p), 1)))
	}
	if p.after == collection.MaxID {
		q.limit = 0
	}
	pending, err := c.pendingRange(p.openStream, p.group, q)
	if err == nil {
		err = c.reserveLookups(p.openStream, len(pending))
	}
	if err != nil {
		return err
	}
	ids := idsOf(pending)
	found := p.Find(ids)
	p.group.Prefetch(ids)
	c.Array(len(ids))
	var delivered []collection.Entry
	for _, id := range ids {
		if e, there := found[id]; there {
			again := p.group.Add(id, consumer) // This returns the existing pending entry.
			again.Delivered = c.now()
			again.Times++
			c.entry(e)
			delivered = append(delivered, e)
			continue
		}
		c.Array(2)
		c.id(id)
		c.NullArray()
	}
	c.restampIfLate(p.key, p.group, delivered)
	return nil
}

// restampIfLate keeps entries, which the command delivers to a consumer of g, from being idle when a late reply reaches
// that consumer. Another consumer could otherwise claim them at once. See keyspace.Tx.IfLate.
func (c *Call) restampIfLate(key []byte, g *collection.Group, entries []collection.Entry) {
	if !c.Tx.MayBeLate() || len(entries) == 0 {
		return
	}
	ids := make([]collection.ID, len(entries))
	for i, e := range entries {
		ids[i] = e.ID
	}
	later := &Call{Spec: c.Spec, Settings: c.Settings, Memory: c.Memory, DB: c.DB}
	key = bytes.Clone(key)
	group := bytes.Clone(g.Name)
	stamp := c.now()
	c.Tx.IfLate(func(tx *keyspace.Tx) error {
		later.Tx, later.Now = tx, time.Now()
		_, err := later.Execute(func() error { return later.restamp(key, group, ids, stamp) })
		return err
	})
}

// restamp sets the delivery time of the given pending entries to now, if it is still stamp.
func (c *Call) restamp(key, group []byte, ids []collection.ID, stamp int64) (err error) {
	defer collection.Catch(&err)
	s, err := c.stream(key)
	if err != nil || s.Group(group) == nil {
		return err
	}
	g := s.Group(group)
	g.Prefetch(ids)
	for _, id := range ids {
		if p := g.Find(id); p != nil && p.Delivered == stamp {
			p.Delivered = c.now()
		}
	}
	return c.save(s)
}
