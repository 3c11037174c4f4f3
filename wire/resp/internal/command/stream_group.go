package command

import (
	"fmt"
	"strconv"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// xgroupSubcommands holds the subcommands of XGROUP.
var xgroupSubcommands = []*Spec{
	{Name: "create", Arity: -5, Keys: SubcommandKey, Writes: true, Do: (*Call).createGroup},
	{Name: "setid", Arity: -5, Keys: SubcommandKey, Writes: true, Frees: true, Do: (*Call).setGroupID},
	{Name: "destroy", Arity: 4, Keys: SubcommandKey, Writes: true, Frees: true, Do: (*Call).destroyGroup},
	{Name: "createconsumer", Arity: 5, Keys: SubcommandKey, Writes: true, Do: (*Call).createConsumer},
	{Name: "delconsumer", Arity: 5, Keys: SubcommandKey, Writes: true, Frees: true, Do: (*Call).deleteConsumer},
}

// xgroupHelp holds the lines of the reply to XGROUP HELP.
var xgroupHelp = []string{
	"CREATE <key> <groupname> <id|$> [option]",
	"    Create a new consumer group. Options are:",
	"    * MKSTREAM",
	"      Create the empty stream if it does not exist.",
	"    * ENTRIESREAD entries_read",
	"      Set the group's entries_read counter (internal use).",
	"CREATECONSUMER <key> <groupname> <consumer>",
	"    Create a new consumer in the specified group.",
	"DELCONSUMER <key> <groupname> <consumer>",
	"    Remove the specified consumer.",
	"DESTROY <key> <groupname>",
	"    Remove the specified group.",
	"SETID <key> <groupname> <id|$> [ENTRIESREAD entries_read]",
	"    Set the current group ID and entries_read counter.",
}

// entriesRead parses the options of XGROUP CREATE and XGROUP SETID. It returns the value of the ENTRIESREAD option, and
// whether the MKSTREAM option was given.
func (c *Call) entriesRead() (read int64, makes bool, err error) {
	read = collection.Unknown
	for rest := c.Args[5:]; len(rest) > 0; rest = rest[1:] {
		switch {
		case c.Is("xgroup|create") && ArgIs(rest[0], "MKSTREAM"):
			makes = true
		case ArgIs(rest[0], "ENTRIESREAD") && len(rest) > 1:
			rest = rest[1:]
			var isNumber bool
			if read, isNumber = ParseInt(rest[0]); !isNumber {
				return 0, false, reply.NotInteger
			} else if read < collection.Unknown {
				return 0, false, reply.Error("value for ENTRIESREAD must be positive or -1")
			}
		default:
			return 0, false, reply.BadSubcommand(c.Args)
		}
	}
	return read, makes, nil
}

// streamOfGroup returns the stream that an XGROUP subcommand names, or an error reply if the key does not exist.
func (c *Call) streamOfGroup() (*openStream, error) {
	s, err := c.stream(c.Args[2])
	if err == nil && s.old == nil {
		err = reply.Error("The XGROUP subcommand requires the key to exist. " +
			"Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.")
	}
	return s, err
}

// groupOf returns the consumer group of s that an XGROUP or XINFO subcommand names, or a NOGROUP error.
func (c *Call) groupOf(s *openStream) (*collection.Group, error) {
	if g := s.Group(c.Args[3]); g != nil {
		return g, nil
	}
	return nil, reply.CodedError("NOGROUP",
		fmt.Sprintf("No such consumer group '%s' for key name '%s'", c.Args[3], c.Args[2]))
}

// streamAndGroup returns the stream and the consumer group that an XGROUP subcommand names. Both must exist.
func (c *Call) streamAndGroup() (*openStream, *collection.Group, error) {
	s, err := c.streamOfGroup()
	if err != nil {
		return nil, nil, err
	}
	g, err := c.groupOf(s)
	return s, g, err
}

// createGroup executes XGROUP CREATE key group id|$ [MKSTREAM] [ENTRIESREAD count].
func (c *Call) createGroup() error {
	read, makes, err := c.entriesRead()
	if err != nil {
		return err
	}
	s, err := c.stream(c.Args[2])
	if err == nil && !makes {
		s, err = c.streamOfGroup()
	}
	if err != nil {
		return err
	}
	g := &collection.Group{Name: c.Args[3], Last: s.Last, Read: read}
	if string(c.Args[4]) != "$" {
		if g.Last, err = parseID(c.Args[4], 0); err != nil {
			return err
		}
	}
	if s.Group(g.Name) != nil {
		return reply.CodedError("BUSYGROUP", "Consumer Group name already exists")
	}
	s.AddGroup(g)
	c.OK()
	return c.save(s, notify.XGroupCreate)
}

// setGroupID executes XGROUP SETID key group id|$ [ENTRIESREAD count].
func (c *Call) setGroupID() error {
	read, _, err := c.entriesRead()
	if err != nil {
		return err
	}
	s, g, err := c.streamAndGroup()
	switch {
	case err != nil:
		return err
	case len(c.Args) > 7:
		return reply.BadSubcommand(c.Args)
	}
	last := s.Last
	if string(c.Args[4]) != "$" {
		if last, err = parseBoundID(c.Args[4], 0); err != nil {
			return err
		}
	}
	g.Last, g.Read = last, read
	c.OK()
	return c.save(s, notify.XGroupSetID)
}

func (c *Call) destroyGroup() error {
	s, err := c.streamOfGroup()
	if err != nil {
		return err
	}
	g := s.Group(c.Args[3])
	c.Boolean(g != nil)
	if g == nil {
		return nil
	}
	s.DeleteGroup(g)
	return c.save(s, notify.XGroupDestroy)
}

func (c *Call) createConsumer() error {
	s, g, err := c.streamAndGroup()
	if err != nil {
		return err
	}
	consumer, added := g.Consumer(c.Args[4], true)
	c.Boolean(added)
	if !added {
		return nil
	}
	consumer.Seen = c.now()
	return c.save(s, notify.XGroupCreateConsumer)
}

// consumer returns the consumer with the given name in g, a group of s. It creates the consumer if necessary; the
// caller must save s.
func (c *Call) consumer(s *openStream, g *collection.Group, name []byte) *collection.Consumer {
	consumer, added := g.Consumer(name, true)
	if added {
		c.notify(s.key, notify.XGroupCreateConsumer)
	}
	return consumer
}

func (c *Call) deleteConsumer() error {
	s, g, err := c.streamAndGroup()
	if err != nil {
		return err
	}
	consumer, _ := g.Consumer(c.Args[4], false)
	if consumer == nil {
		c.Boolean(false)
		return nil
	}
	// If the consumer has all pending entries of the group, they are dropped without being read.
	if n := g.PendingCounts()[consumer]; s.IsPaged() && n < g.PendingLen() {
		if err := c.Reserve(2 * n * pagedEntryCost); err != nil {
			return err
		}
	}
	c.Number(int64(g.DeleteConsumer(consumer)))
	return c.save(s, notify.XGroupDelConsumer)
}

// xack executes XACK key group id [id ...].
func (c *Call) xack() error {
	s, err := c.stream(c.Args[1])
	if err != nil {
		return err
	}
	g := s.Group(c.Args[2])
	if g == nil { // A missing group yields 0 even if the IDs are invalid.
		c.Boolean(false)
		return nil
	}
	ids, err := parseIDs(c.Args[3:])
	if err != nil {
		return err
	}
	if err := c.reserveLookups(s, len(ids)); err != nil {
		return err
	}
	g.Prefetch(ids)
	n := int64(0)
	for _, id := range ids {
		if p := g.Find(id); p != nil {
			p.Consumer = nil
			n++
		}
	}
	c.Number(n)
	if n == 0 {
		return nil
	}
	return c.save(s)
}

// groupToClaim returns the stream and the consumer group named by the first two arguments of XPENDING, XCLAIM or
// XAUTOCLAIM.
func (c *Call) groupToClaim() (*openStream, *collection.Group, error) {
	s, err := c.stream(c.Args[1])
	if err != nil {
		return nil, nil, err
	}
	g := s.Group(c.Args[2])
	if g == nil {
		err = reply.CodedError("NOGROUP", fmt.Sprintf("No such key '%s' or consumer group '%s'", c.Args[1], c.Args[2]))
	}
	return s, g, err
}

// xpending executes XPENDING key group [[IDLE ms] start end count [consumer]].
func (c *Call) xpending() error {
	args := c.Args[3:]
	if len(args) == 0 {
		return c.pendingSummary()
	}
	idle, isNumber := int64(0), true
	if len(args) < 3 || len(args) > 6 {
		return reply.SyntaxError
	}
	if ArgIs(args[0], "IDLE") {
		if idle, isNumber = ParseInt(args[1]); !isNumber {
			return reply.NotInteger
		}
		if args = args[2:]; len(args) < 3 {
			return reply.SyntaxError
		}
	}
	count, isNumber := ParseInt(args[2])
	if !isNumber {
		return reply.NotInteger
	}
	from, err := parseStartID(args[0])
	if err != nil {
		return err
	}
	to, err := parseEndID(args[1])
	if err != nil {
		return err
	}
	s, g, err := c.groupToClaim()
	if err != nil {
		return err
	}
	q := pendingQuery{from: from, to: to, idle: idle, limit: count}
	if len(args) > 3 {
		if q.only, _ = g.Consumer(args[3], false); q.only == nil {
			c.Array(0)
			return nil
		}
	}
	all, err := c.pendingRange(s, g, q)
	if err != nil {
		return err
	}
	c.Array(len(all))
	for _, p := range all {
		c.Array(4)
		c.id(p.ID)
		c.Bulk(p.Consumer.Name)
		c.Number(max(0, c.now()-p.Delivered))
		c.Number(p.Times)
	}
	return nil
}

// A pendingQuery selects pending entries of a consumer group.
type pendingQuery struct {
	from, to collection.ID        // the range of IDs, inclusive
	only     *collection.Consumer // the consumer that must have the entries, or nil for any consumer
	idle     int64                // minimum milliseconds since the last delivery, or 0 for no minimum
	limit    int64                // maximum number of entries
}

// pendingRange returns the pending entries of g that q selects, in ID order, and reserves memory for them. g is a group
// of the stream s.
func (c *Call) pendingRange(s *openStream, g *collection.Group, q pendingQuery) ([]collection.Pending, error) {
	if q.limit <= 0 {
		return nil, nil
	}
	// firstChunk bounds the read-ahead at the start, because clients often combine a huge limit with a narrow range.
	const firstChunk = 128
	var all []collection.Pending
	examined, reserved := 0, 0
	for p := range g.PendingFrom(q.from, q.only, min(q.limit, firstChunk)) {
		if p.ID.Compare(q.to) > 0 {
			break
		}
		// Reserve memory for the result and for the iterator's next chunk, which is about as long as all earlier chunks
		// together.
		examined++
		if need := len(all) + min(2*examined, collection.StreamChunk); s.IsPaged() && need > reserved {
			more := max(need-reserved, min(need, firstChunk))
			if err := c.Reserve(more * pagedEntryCost); err != nil {
				return nil, err
			}
			reserved += more
		}
		if q.idle != 0 && c.now()-p.Delivered < q.idle {
			continue
		}
		if all = append(all, p); int64(len(all)) == q.limit {
			break
		}
	}
	return all, nil
}

// idsOf returns the IDs of the given pending entries.
func idsOf(all []collection.Pending) []collection.ID {
	ids := make([]collection.ID, len(all))
	for i := range all {
		ids[i] = all[i].ID
	}
	return ids
}

// pendingSummary executes the summary form of XPENDING. It replies with the number of pending entries, their lowest and
// highest IDs, and the count per consumer.
func (c *Call) pendingSummary() error {
	_, g, err := c.groupToClaim()
	if err != nil {
		return err
	}
	total := g.PendingLen()
	c.Array(4)
	c.Number(int64(total))
	if total == 0 {
		c.Null()
		c.Null()
		c.NullArray()
		return nil
	}
	low, high := g.PendingBounds()
	c.id(low)
	c.id(high)
	counts := g.PendingCounts()
	c.Array(len(counts))
	for _, consumer := range g.Consumers {
		if n := counts[consumer]; n > 0 {
			c.Array(2)
			c.Bulk(consumer.Name)
			c.Text(strconv.Itoa(n))
		}
	}
	return nil
}
