package command

import (
	"bytes"
	"math"
	"strconv"
	"strings"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// streamCommands returns the specs of the commands for streams.
func streamCommands() []*Spec {
	return []*Spec{
		{Name: "xlen", Arity: 2, Keys: OneKey, Do: (*Call).xlen},
		{Name: "xrange", Arity: -4, Keys: OneKey, Do: (*Call).xrange},
		{Name: "xrevrange", Arity: -4, Keys: OneKey, Do: (*Call).xrange},
		{Name: "xadd", Arity: -5, Keys: OneKey, Writes: true, Do: (*Call).xadd},
		{Name: "xdel", Arity: -3, Keys: OneKey, Writes: true, Frees: true, Do: (*Call).xdel},
		{Name: "xtrim", Arity: -4, Keys: OneKey, Writes: true, Frees: true, Do: (*Call).xtrim},
		{Name: "xsetid", Arity: -3, Keys: OneKey, Writes: true, Do: (*Call).xsetid},

		// The handlers of the following commands are in stream_read.go.
		{Name: "xread", Arity: -4, Keys: NoKeys, MoreKeys: readKeys, Blocks: BlockOption, Do: (*Call).xread},
		{Name: "xreadgroup", Arity: -7, Keys: NoKeys, MoreKeys: readKeys, Blocks: BlockOption, Writes: true,
			Frees: true, Do: (*Call).xread},

		// The handlers of the following commands are in stream_group.go, stream_claim.go and stream_info.go.
		{Name: "xgroup", Arity: -2, Subcommands: xgroupSubcommands, Help: xgroupHelp},
		{Name: "xack", Arity: -4, Keys: OneKey, Writes: true, Frees: true, Do: (*Call).xack},
		{Name: "xpending", Arity: -3, Keys: OneKey, Do: (*Call).xpending},
		{Name: "xclaim", Arity: -6, Keys: OneKey, Writes: true, Frees: true, Do: (*Call).xclaim},
		{Name: "xautoclaim", Arity: -6, Keys: OneKey, Writes: true, Frees: true, Do: (*Call).xautoclaim},
		{Name: "xinfo", Arity: -2, Subcommands: xinfoSubcommands, Help: xinfoHelp},
	}
}

// An openStream is a decoded stream, together with its key and stored record. If the key does not exist, the stream is
// empty and old is nil.
type openStream struct {
	*collection.Stream
	key []byte
	old *wire.Record
	// size is the stream's size in bytes when it was opened: the length of a flat value, or the size of the trees.
	size int

	delivered bool // delivered is true if XREADGROUP has modified the stream, so that the stream must be saved.
}

// These are the bytes of memory that a command reserves per entry of a stream that is large enough to be stored in
// pages; see package collection.
const (
	pagedEntryCost  = 256  // for an entry or a pending entry that is read as part of a range
	pagedLookupCost = 1024 // for an entry or a pending entry that is looked up by its ID, and possibly changed
)

// entryCost returns the bytes of memory needed per entry that is read from a range of s.
func (s *openStream) entryCost() int {
	if s.IsPaged() {
		return pagedEntryCost
	}
	return streamItemCost
}

// reserveLookups reserves memory for looking up n entries or pending entries of s by ID, and for changing them. A flat
// stream needs nothing beyond what was reserved when it was opened.
func (c *Call) reserveLookups(s *openStream, n int) error {
	if !s.IsPaged() {
		return nil
	}
	return c.Reserve(n * pagedLookupCost)
}

// stream returns the stream stored at key, or an empty stream if the key does not exist.
func (c *Call) stream(key []byte) (*openStream, error) {
	r, err := c.get(key, wire.TypeStream)
	if err != nil {
		return nil, err
	}
	// groupsFactor is the number of bytes of memory to reserve for each byte of a stream's encoded consumer groups. It
	// covers decoding the groups and listing their pending entries.
	const groupsFactor = 12
	if err := c.Reserve(groupsFactor * collection.GroupsSize(valueOf(r))); err != nil {
		return nil, err
	}
	var s *collection.Stream
	if r == nil || r.Tree == 0 {
		s, err = collection.OpenStream(valueOf(r))
	} else {
		s, err = collection.OpenPagedStream(r.Value, c.pages(r))
	}
	if err != nil {
		return nil, reply.CorruptValue
	}
	h := &openStream{Stream: s, key: key, old: r, size: len(valueOf(r))}
	if s.IsPaged() {
		h.size = s.PagedSize()
	}
	return h, nil
}

// save writes the modified stream h to the store, with the given keyspace notifications.
func (c *Call) save(h *openStream, events ...notify.Code) error {
	next := wire.Record{Type: wire.TypeStream}
	if h.old != nil {
		next = *h.old
	}
	next.Value, next.Drains = h.Encode(), c.Spec.Frees
	paged, allowed := collection.IsRoot(next.Value), h.size
	if !paged {
		next.Tree = 0
	}
	// Commands such as XREADGROUP record pending entries, which makes the stream larger. They may exceed the normal
	// size limit, or else a full stream could never be consumed.
	switch {
	case c.Spec.Frees && paged:
		allowed = max(allowed, 2*collection.MaxSize)
	case c.Spec.Frees:
		allowed = wire.MaxLongValue
		// Record by how many bytes such commands have grown the stream in total. A flat stream keeps this total in its
		// Flags field (see wire.Record).
		next.Flags += uint32(max(0, len(next.Value)-len(valueOf(h.old))))
	case paged && !c.fitsCollection(wire.TypeStream, h.old, len(next.Value)):
		return collectionFull // The groups and consumers do not fit in the stream's root record.
	}
	return c.putCollection(h.key, &next, allowed, events...)
}

// now returns the command's time in Unix milliseconds.
func (c *Call) now() int64 { return c.Now.UnixMilli() }

const badID = reply.Static("-ERR Invalid stream ID specified as stream command argument\r\n")

// parseID parses a stream ID of the form "ms-seq" or "ms". The second form gets the sequence number seq.
func parseID(arg []byte, seq uint64) (id collection.ID, err error) {
	ms, number, both := bytes.Cut(arg, []byte("-"))
	if id.MS, err = strconv.ParseUint(string(ms), 10, 64); err != nil {
		return id, badID
	}
	id.Seq = seq
	if both {
		if id.Seq, err = strconv.ParseUint(string(number), 10, 64); err != nil {
			return id, badID
		}
	}
	return id, nil
}

// parseIDs parses a list of stream IDs. A missing sequence number defaults to 0.
func parseIDs(args [][]byte) ([]collection.ID, error) {
	ids := make([]collection.ID, len(args))
	for i, arg := range args {
		var err error
		if ids[i], err = parseID(arg, 0); err != nil {
			return nil, err
		}
	}
	return ids, nil
}

// parseBoundID parses a stream ID like parseID, and also accepts "-" and "+" for the smallest and largest possible IDs.
func parseBoundID(arg []byte, seq uint64) (collection.ID, error) {
	switch string(arg) {
	case "-":
		return collection.ID{}, nil
	case "+":
		return collection.MaxID, nil
	}
	return parseID(arg, seq)
}

// parseStartID parses the start of a stream ID range, and returns the first ID in the range. A leading "(" excludes the
// given ID.
func parseStartID(arg []byte) (collection.ID, error) {
	if len(arg) < 2 || arg[0] != '(' {
		return parseBoundID(arg, 0)
	}
	id, err := parseID(arg[1:], 0)
	if err == nil && id == collection.MaxID {
		err = reply.Static("-ERR invalid start ID for the interval\r\n")
	}
	return id.Next(), err
}

// parseEndID parses the end of a stream ID range, and returns the last ID in the range. A leading "(" excludes the
// given ID.
func parseEndID(arg []byte) (collection.ID, error) {
	if len(arg) < 2 || arg[0] != '(' {
		return parseBoundID(arg, math.MaxUint64)
	}
	id, err := parseID(arg[1:], math.MaxUint64)
	if err == nil && id == (collection.ID{}) {
		err = reply.Static("-ERR invalid end ID for the interval\r\n")
	}
	return id.Previous(), err
}

func (c *Call) id(id collection.ID) { c.Text(id.String()) }

func (c *Call) entry(e collection.Entry) {
	c.Array(2)
	c.id(e.ID)
	c.Array(e.Len)
	for text := range e.Texts() {
		c.Bulk(text)
	}
}

func (c *Call) entries(all []collection.Entry) {
	c.Array(len(all))
	for _, e := range all {
		c.entry(e)
	}
}

// entryRange appends up to limit entries of s with IDs between from and to, inclusive, to the reply. A limit of 0 means
// no limit. If backwards is true, it starts with the newest entry.
func (c *Call) entryRange(s *openStream, from, to collection.ID, limit int64, backwards bool) error {
	i, j := s.Span(from, to, limit, backwards)
	defer c.ReleaseScratch(c.Scratch)
	if err := c.Reserve(min(j-i, collection.StreamChunk) * s.entryCost()); err != nil {
		return err
	}
	c.Array(j - i)
	for e := range s.Entries(i, j, backwards) {
		c.entry(e)
		if c.ReplyFull {
			break
		}
	}
	return nil
}

func (c *Call) xlen() error {
	s, err := c.stream(c.Args[1])
	if err != nil {
		return err
	}
	c.Number(int64(s.Len()))
	return nil
}

// xrange executes "XRANGE key start end [COUNT count]" and "XREVRANGE key end start [COUNT count]".
func (c *Call) xrange() error {
	first, last := c.Args[2], c.Args[3]
	if c.Is("xrevrange") {
		first, last = last, first
	}
	from, err := parseStartID(first)
	if err != nil {
		return err
	}
	to, err := parseEndID(last)
	if err != nil {
		return err
	}
	count, none := int64(0), false
	for rest := c.Args[4:]; len(rest) > 0; rest = rest[2:] {
		if len(rest) < 2 || !ArgIs(rest[0], "COUNT") {
			return reply.SyntaxError
		}
		var isNumber bool
		if count, isNumber = ParseInt(rest[1]); !isNumber {
			return reply.NotInteger
		}
		none = count <= 0
	}
	s, err := c.stream(c.Args[1])
	switch {
	case err != nil:
		return err
	case none && s.old != nil:
		c.NullArray()
	default:
		return c.entryRange(s, from, to, count, c.Is("xrevrange"))
	}
	return nil
}

// trimOptions holds the options with which XADD and XTRIM delete a stream's oldest entries: MAXLEN|MINID [= | ~]
// threshold [LIMIT count].
type trimOptions struct {
	by          string // "MAXLEN", "MINID", or "" for no trimming
	length      int64
	minID       collection.ID
	approximate bool
	limited     bool
	limit       int64

	noMkStream bool // whether XADD has the NOMKSTREAM option and must not create the stream
}

// parseTrim parses the options of XADD or XTRIM. For XADD, rest holds the remaining arguments, starting with the entry
// ID.
func (c *Call) parseTrim(args [][]byte) (t trimOptions, rest [][]byte, err error) {
	add := c.Is("xadd")
	for ; len(args) > 0 && err == nil; args = args[1:] {
		switch more := len(args) > 1; {
		case more && (ArgIs(args[0], "MAXLEN") || ArgIs(args[0], "MINID")):
			if t.by != "" {
				return t, nil, reply.Error("syntax error, MAXLEN and MINID options at the same time are not compatible")
			}
			t.by = strings.ToUpper(string(args[0]))
			args = args[1:]
			if how := string(args[0]); len(args) > 1 && (how == "~" || how == "=") {
				t.approximate, args = how == "~", args[1:]
			}
			if t.by == "MINID" {
				t.minID, err = parseID(args[0], 0)
			} else {
				t.length, err = notNegative(args[0], "MAXLEN")
			}
		case more && ArgIs(args[0], "LIMIT"):
			args, t.limited = args[1:], true
			t.limit, err = notNegative(args[0], "LIMIT")
		case add && ArgIs(args[0], "NOMKSTREAM"):
			t.noMkStream = true
		case add:
			return t, args, nil
		default:
			return t, nil, reply.SyntaxError
		}
	}
	return t, args, err
}

// notNegative parses arg as a non-negative integer. option is the option's name for the error reply.
func notNegative(arg []byte, option string) (int64, error) {
	n, isNumber := ParseInt(arg)
	switch {
	case !isNumber:
		return 0, reply.NotInteger
	case n < 0:
		return 0, reply.Error("The " + option + " argument must be >= 0.")
	}
	return n, nil
}

// check returns an error reply if the trimming options are combined in an invalid way.
func (t *trimOptions) check() error {
	switch {
	case t.limit > 0 && t.by == "":
		return reply.Error("syntax error, LIMIT cannot be used without specifying a trimming strategy")
	case t.limited && t.by != "" && !t.approximate:
		return reply.Error("syntax error, LIMIT cannot be used without the special ~ option")
	}
	return nil
}

// trim deletes the oldest entries of s as specified by t, and returns the number deleted. Approximate trimming ("~")
// imitates Redis, which stores entries in nodes of stream-node-max-entries (100 by default). It deletes only whole
// nodes, and at most 100 nodes unless LIMIT is given.
func (c *Call) trim(s *openStream, t trimOptions) (deleted int64) {
	size := int64(s.Len())
	switch t.by {
	case "":
		return 0
	case "MAXLEN":
		deleted = max(0, size-t.length)
	default:
		deleted = s.Before(t.minID)
	}
	if t.approximate {
		nodeSize := c.Settings.Encodings.streamNodeEntries()
		if !t.limited {
			t.limit = min(100*min(nodeSize, 10000), 1000000)
		}
		maxGone := deleted
		if t.limit > 0 {
			maxGone = min(maxGone, t.limit)
		}
		next := min(size, nodeSize-int64((s.Added-uint64(size))%uint64(nodeSize)))
		for deleted = 0; next > 0 && deleted+next <= maxGone; next = min(size-deleted, nodeSize) {
			deleted += next
		}
	}
	s.Trim(deleted)
	return deleted
}

// streamNodeEntries returns the number of entries that Redis would store in one stream node, according to the
// stream-node-max-entries setting.
func (e Encodings) streamNodeEntries() int64 {
	if n := e["stream-node-max-entries"].Load(); n > 0 {
		return n
	}
	return math.MaxInt64
}

// xadd executes XADD key [NOMKSTREAM] [MAXLEN | MINID ...] id field value [field value ...]. The id may be "*" or
// "ms-*".
func (c *Call) xadd() error {
	t, args, err := c.parseTrim(c.Args[2:])
	if err != nil {
		return err
	}
	var id collection.ID
	// An entry ID has the form "ms-seq". timed is true if the client specified the ms part, and numbered is true if the
	// client specified the seq part.
	var timed, numbered bool
	if len(args) > 0 && string(args[0]) != "*" {
		ms, anyNumber := bytes.CutSuffix(args[0], []byte("-*"))
		if id, err = parseID(ms, 0); err == nil && anyNumber && bytes.Contains(ms, []byte("-")) {
			err = badID
		}
		timed, numbered = true, !anyNumber
	}
	if err == nil {
		err = t.check()
	}
	switch {
	case err != nil:
		return err
	case len(args) < 3 || len(args)%2 == 0:
		return reply.WrongArity("xadd")
	case numbered && id == collection.ID{}:
		return reply.Error("The ID specified in XADD must be greater than 0-0")
	}
	s, err := c.stream(c.Args[1])
	switch {
	case err != nil:
		return err
	case t.noMkStream && s.old == nil:
		c.Null()
		return nil
	case s.Last == collection.MaxID:
		return reply.Error("The stream has exhausted the last possible ID, unable to add more items")
	case !timed:
		id.MS = uint64(c.now())
		if id.MS <= s.Last.MS {
			id = s.Last.Next()
		}
	case !numbered && id.MS == s.Last.MS:
		id = collection.ID{MS: id.MS, Seq: s.Last.Seq + 1}
	}
	if id.Compare(s.Last) <= 0 {
		return reply.Error("The ID specified in XADD is equal or smaller than the target stream top item")
	}
	s.Add(id, args[1:])
	c.id(id)
	if c.trim(s, t) > 0 {
		return c.save(s, notify.XAdd, notify.XTrim)
	}
	return c.save(s, notify.XAdd)
}

func (c *Call) xtrim() error {
	t, _, err := c.parseTrim(c.Args[2:])
	if err == nil {
		err = t.check()
	}
	switch {
	case err != nil:
		return err
	case t.by == "":
		return reply.Error("syntax error, XTRIM must be called with a trimming strategy")
	}
	s, err := c.stream(c.Args[1])
	if err != nil {
		return err
	}
	n := c.trim(s, t)
	c.Number(n)
	if n == 0 {
		return nil
	}
	return c.save(s, notify.XTrim)
}

// xdel executes XDEL key id [id ...].
func (c *Call) xdel() error {
	s, err := c.stream(c.Args[1])
	if err != nil {
		return err
	}
	if s.old == nil { // A missing stream yields 0 even if the IDs are invalid.
		c.Boolean(false)
		return nil
	}
	ids, err := parseIDs(c.Args[2:])
	if err != nil {
		return err
	}
	if err := c.reserveLookups(s, len(ids)); err != nil {
		return err
	}
	n := s.Delete(ids)
	c.Number(int64(n))
	if n == 0 {
		return nil
	}
	return c.save(s, notify.XDel)
}

// xsetid executes XSETID key last-id [ENTRIESADDED count] [MAXDELETEDID id].
func (c *Call) xsetid() error {
	last, err := parseID(c.Args[2], 0)
	if err != nil {
		return err
	}
	added, deleted := int64(-1), collection.ID{}
	for rest := c.Args[3:]; len(rest) > 0; rest = rest[2:] {
		switch {
		case len(rest) > 1 && ArgIs(rest[0], "ENTRIESADDED"):
			var isNumber bool
			if added, isNumber = ParseInt(rest[1]); !isNumber {
				return reply.NotInteger
			} else if added < 0 {
				return reply.Error("entries_added must be positive")
			}
		case len(rest) > 1 && ArgIs(rest[0], "MAXDELETEDID"):
			if deleted, err = parseID(rest[1], 0); err != nil {
				return err
			} else if last.Compare(deleted) < 0 {
				return reply.Error("The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
			}
		default:
			return reply.SyntaxError
		}
	}
	s, err := c.stream(c.Args[1])
	switch {
	case err != nil:
		return err
	case s.old == nil:
		return noSuchKey
	case last.Compare(s.Top()) < 0:
		return reply.Error("The ID specified in XSETID is smaller than the target stream top item")
	case added >= 0 && added < int64(s.Len()):
		return reply.Error("The entries_added specified in XSETID is smaller than the target stream length")
	}
	s.Last = last
	if added >= 0 {
		s.Added = uint64(added)
	}
	if deleted != (collection.ID{}) {
		s.Deleted = deleted
	}
	c.OK()
	return c.save(s, notify.XSetID)
}
