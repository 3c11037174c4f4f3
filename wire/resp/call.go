package resp

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A call is a command that is being carried out: by itself, in a transaction, or by a script. commands.go says how to
// add one.
type call struct {
	dialect
	s       *Server
	client  *clientConn // whose command it is
	command *command
	args    [][]byte // with the command's name; they are lent
	db      uint8
	arrival time.Time
	user    *user // the client's
	tx      *keyspace.Tx

	out          []byte // the answer
	replyCharged int    // bytes of it that are charged to memory
	replyFull    bool   // there was no room for all of it
	outcome      wire.Status
	err          error // why there is no answer

	lease   budget.Lease  // on the Work pool
	memory  *budget.Lease // the lease of the client's command, which the commands within it share
	scratch int           // bytes of scratch space that are charged to memory
	copied  int           // the size of the largest value that the command has reserved copies of
	starved bool          // other commands hold the memory that this one needs

	direct       bool         // it is one request to the store, and this is what came of it:
	found        wire.Record  // with a version if it was there
	transaction  *transaction // that EXEC carries out
	watched      map[store.Name]uint64
	blocking     bool          // it may wait until there is something to take
	waited       bool          // it was tried before, and has waited for something to take
	blockedFor   time.Duration // for how long
	changed      []waitKey     // from which others may wait to take something
	afterReply   func()        // what the answer means for the session
	requestBytes int           // bytes taken of the Requests pool
	scriptKeys   []store.Name  // by scripts when they ran before
	scriptConn   *clientConn   // of the commands that a script calls
	allowOOM     bool          // the script may go past maxmemory
	results      map[nestedResult]int
	lookups      int       // how often a record was asked for
	argsBuf      [5][]byte // args, mostly
}

// errType refuses a command for another type of value.
const errType = staticReply("-WRONGTYPE Operation against a key holding the wrong kind of value\r\n")

// checkKey refuses the keys that no client may use.
func checkKey(key []byte) staticReply {
	switch {
	case wire.CheckKey(key) != nil:
		return badKey
	case store.IsOwn(key):
		return "-ERR this key is distcache's own\r\n"
	}
	return ""
}

// name is the record that a key names. The error says that no client may use this key.
func (c *call) name(key []byte) (store.Name, error) {
	if refused := checkKey(key); refused != "" {
		return store.Name{}, refused
	}
	return store.Name{DB: c.db, Key: string(key)}, nil
}

// get finds a record with its value, nil if there is none. Neither may be written to. One of another type than those
// given, if any is, is refused.
func (c *call) get(key []byte, types ...wire.Type) (*wire.Record, error) {
	r, err := c.find(key, true)
	if err == nil && r != nil && len(types) > 0 && !slices.Contains(types, r.Type) {
		return nil, errType
	}
	return r, err
}

// look finds a record of any type, nil if there is none. It may come without its value.
func (c *call) getMeta(key []byte) (*wire.Record, error) { return c.find(key, false) }

func (c *call) find(key []byte, value bool) (r *wire.Record, err error) {
	switch {
	case c.tx != nil:
		// A command or a transaction may work on one large value thousands of times: it ends when its time is over.
		if c.lookups++; c.lookups%16 == 0 && c.tx.Context().Err() != nil {
			return nil, wire.Disconnected
		}
		n, err := c.name(key)
		if err != nil {
			return nil, err
		}
		if value {
			r, err = c.tx.Get(n)
		} else {
			r, err = c.tx.Look(n)
		}
		if err != nil {
			return nil, err
		}
	case c.found.Version != 0:
		r = &c.found
	}
	if c.outcome = wire.OK; r == nil {
		c.outcome = wire.NotOK
	} else if size := len(r.Value); value && c.command.writes && size > c.copied { // for the changed value
		if err := c.reserve(2 * (size - c.copied)); err != nil {
			return nil, err
		}
		c.copied = size
	}
	return r, nil
}

// put stores a record, or deletes it if r is nil. To change one that is there, copy it, and change the copy: then it
// keeps its expiry.
func (c *call) put(key []byte, r *wire.Record) error {
	if r != nil && len(r.Value) > c.s.cfg.MaxValue {
		return tooLarge
	}
	return c.putAnySize(key, r)
}

// putAnySize is put without the check of Config.MaxValue. The caller has checked the size, or stores an existing value.
func (c *call) putAnySize(key []byte, r *wire.Record) error {
	n, err := c.name(key)
	if err != nil {
		return err
	}
	c.outcome = wire.OK
	if r != nil && (r.Type == wire.TypeList || r.Type == wire.TypeSortedSet || r.Type == wire.TypeStream) {
		c.changed = append(c.changed, waitKey{n, r.Type})
	}
	return c.tx.Put(n, r)
}

// within carries out another command, given its words, on the records as this one sees them. The answer is in the
// dialect d; one that begins with - is an error, and then the command has changed nothing. err is for the handler to
// return at once: all has ended.
func (c *call) execNested(cmd *command, args [][]byte, d dialect) (answer []byte, err error) {
	if refused := c.s.checkWritable(cmd); refused != "" && !(c.allowOOM && refused == outOfMemory) {
		c.noteResult(nestedResult{command: cmd, refused: true}, []byte(refused))
		return []byte(refused), nil
	}
	sub := *c
	sub.command, sub.args, sub.dialect, sub.out = cmd, args, d, nil
	if c.scriptConn == nil { // the client's own session goes on if this takes too long
		c.scriptConn = &clientConn{s: c.s, conn: c.client.conn}
	}
	c.scriptConn.dialect, sub.client, sub.scriptConn = d, c.scriptConn, c.scriptConn
	err = sub.execute()
	c.db, c.replyCharged, c.changed = sub.db, sub.replyCharged, sub.changed
	c.noteResult(nestedResult{command: cmd, outcome: sub.outcome}, sub.out)
	return sub.out, err
}

// carryOut appends the command's answer. A refusal is an answer too. The error is that of the store.
func (c *call) execute() error {
	from, mark, taken := len(c.out), 0, c.replyCharged
	if c.tx != nil {
		mark = c.tx.Mark()
	}
	c.replyFull, c.outcome, c.copied = false, wire.OK, 0
	scratch := c.scratch
	err := c.handle()
	c.releaseScratch(scratch)
	if c.starved {
		return budget.ErrBusy
	}
	if c.replyFull && err == nil {
		err = replyTooLarge
	}
	if err == nil {
		if c.tx != nil {
			c.tx.Keep()
		}
		return nil
	}
	refused, is := replyForError(err)
	if !is {
		return err
	}
	if c.outcome = wire.DataRange; c.tx != nil {
		c.tx.Undo(mark)
	}
	if c.replyCharged > taken {
		c.releaseReply(taken)
		c.out = slices.Clone(c.out[:from])
	}
	c.out = append(c.out[:from], refused...)
	return nil
}

// handle charges the scratch space that every command needs, and calls the handler.
func (c *call) handle() error {
	if c.direct { // The keys have been checked.
		return c.command.do(c)
	}
	if c.command.do == nil {
		err := c.reserve(c.command.runCost(c.s, c.args))
		if err == nil {
			c.out = append(c.out, c.command.run(c.client, c.args)...)
		}
		return err
	}
	if err := c.reserve(sizeOf(c.args) + argumentWork*len(c.args)); err != nil {
		return err
	}
	if err := c.checkKeys(); err != nil {
		return err
	}
	return c.command.do(c)
}

// replyForError tells what the client hears of an error, unless that is the store's.
func replyForError(err error) (refused staticReply, is bool) {
	switch {
	case errors.As(err, &refused):
		return refused, true
	case errors.Is(err, keyspace.ErrMemoryLimit):
		return replyTooLarge, true
	case err == wire.DataRange:
		return tooLarge, true
	}
	return "", false
}

// checkKeys refuses a command with a key that no client may use.
func (c *call) checkKeys() error {
	for _, i := range c.command.keysOf(c.args) {
		if refused := checkKey(c.args[i]); refused != "" {
			return refused
		}
	}
	return nil
}

// names are the records that are read before the command is carried out, and for which it waits its turn.
func (c *call) names(names []store.Name) []store.Name {
	if c.command.blind != nil && c.command.blind(c.args) {
		return names
	}
	for _, i := range c.command.keysOf(c.args) {
		if checkKey(c.args[i]) == "" {
			names = append(names, store.Name{DB: c.db, Key: string(c.args[i])})
		}
	}
	return names
}

// These append to the answer, in the client's dialect.

func (c *call) ok()             { c.out = append(c.out, ok...) }
func (c *call) null()           { c.out = c.appendNull(c.out) }
func (c *call) nullArray()      { c.out = c.appendNullArray(c.out) }
func (c *call) text(s string)   { c.bulk([]byte(s)) }
func (c *call) status(s string) { c.out = append(append(append(c.out, '+'), s...), "\r\n"...) }

// array appends the head of a list. n elements follow.
func (c *call) array(n int) {
	c.prepareReply(n)
	c.out = appendHeader(c.out, '*', n)
}

// pairs appends the head of a map. n names follow, each with its value.
func (c *call) mapHeader(n int) { c.out = c.appendMap(c.out, n) }

func (c *call) number(n int64) {
	if c.fits(0) {
		c.out = appendHeader(c.out, ':', n)
	}
}

func (c *call) bulk(b []byte) {
	if c.fits(len(b)) {
		c.out = appendBulk(c.out, b)
	}
}

// truth answers with 1 or 0. 0 says that nothing was there, or done.
func (c *call) boolean(b bool) {
	if b {
		c.out = append(c.out, one...)
		return
	}
	c.out = append(c.out, zero...)
	c.outcome = wire.NotOK
}

// is tells which of several commands with one handler this is.
func (c *call) is(name string) bool { return c.command.name == name }

// members is the head of a set with n elements: a list in RESP2.
func (c *call) setHeader(n int) {
	c.prepareReply(n)
	kind := byte('*')
	if c.resp3 {
		kind = '~'
	}
	c.out = appendHeader(c.out, kind, n)
}

// float appends a number: a text in RESP2.
func (c *call) float(f float64) {
	if !c.resp3 {
		c.text(formatFloat(f))
		return
	}
	c.out = append(append(append(c.out, ','), formatFloat(f)...), "\r\n"...)
}

// formatFloat writes a number as Redis does.
func formatFloat(f float64) string {
	switch {
	case math.IsInf(f, 1):
		return "inf"
	case math.IsInf(f, -1):
		return "-inf"
	}
	return strconv.FormatFloat(f, 'g', 17, 64)
}
