package memcache

import (
	"bytes"
	"math"
	"slices"
	"strconv"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

const (
	maxLine   = 2048              // bytes of a line, unless it is a get
	maxGet    = 1 << 20           // the same of a get
	maxTokens = 24                // words of a line that are looked at, unless it is a get
	maxSize   = math.MaxInt32 - 2 // bytes that a value may be said to have

	version = "1.6.18" // the memcached that gives the same answers; clients read it as a number
)

// Refusals, in memcached's words.
const (
	unknown     = words("ERROR\r\n")
	badFormat   = words("CLIENT_ERROR bad command line format\r\n")
	badExpiry   = words("CLIENT_ERROR invalid exptime argument\r\n")
	badChunk    = words("CLIENT_ERROR bad data chunk\r\n")
	badDelta    = words("CLIENT_ERROR invalid numeric delta argument\r\n")
	badDelete   = words("CLIENT_ERROR bad command line format.  Usage: delete <key> [noreply]\r\n")
	noFlush     = words("CLIENT_ERROR flush_all not allowed\r\n")
	noDelay     = words("CLIENT_ERROR flush_all takes no delay\r\n")
	notANumber  = "CLIENT_ERROR cannot increment or decrement non-numeric value\r\n"
	tooLarge    = "SERVER_ERROR object too large for cache\r\n"
	noMemory    = "SERVER_ERROR out of memory storing object\r\n"
	noAnswer    = "SERVER_ERROR temporary failure\r\n"
	endOfValues = "END\r\n"
)

// more says that the value behind a line has not arrived whole.
const more = -1

// takeText takes a line, with the value that belongs to it, or one key of a get of several.
func (n *session) takeText(b []byte) (int, error) {
	if n.keys.left > 0 {
		return n.takeKey(b), nil
	}
	end := bytes.IndexByte(b[n.searched:], '\n')
	if end < 0 {
		n.searched = len(b)
		if len(b) > maxLine && !isGet(b) {
			return 0, errLine
		}
		return 0, nil
	}
	end += n.searched
	line := bytes.TrimSuffix(b[:end], []byte("\r"))
	var tokens [maxTokens][]byte
	after := n.line(line, split(line, &tokens), b[end+1:])
	if after == more {
		n.searched = end
		return 0, nil
	}
	n.searched = 0
	if n.keys.left > 0 {
		n.keys.left += end - len(line) + 1
		return n.keys.from, nil
	}
	return end + 1 + after, nil
}

func isGet(b []byte) bool {
	b = bytes.TrimLeft(b, " ")
	return bytes.HasPrefix(b, []byte("get ")) || bytes.HasPrefix(b, []byte("gets "))
}

// split finds the words of a line. If there are more than fit, the last is the rest of the line.
func split(line []byte, tokens *[maxTokens][]byte) [][]byte {
	for i := range tokens {
		word, rest := cut(line)
		if len(word) == 0 {
			return tokens[:i]
		}
		tokens[i], line = word, rest
	}
	return tokens[:]
}

// cut takes the first word off a line.
func cut(line []byte) (word, rest []byte) {
	line = bytes.TrimLeft(line, " ")
	if i := bytes.IndexByte(line, ' '); i >= 0 {
		return line[:i], line[i:]
	}
	return line, nil
}

// behind is a line without its first words.
func behind(line []byte, words int) []byte {
	for range words {
		_, line = cut(line)
	}
	return line
}

// say answers the request that is being taken, unless it is quiet.
func (n *session) say(w words) {
	if !n.now.quiet {
		n.conn.Answer(w)
	}
}

// line carries out the command of a line, whose words are t. b is what follows the line. The result is how much of b
// belongs to the command, or more.
func (n *session) line(line []byte, t [][]byte, b []byte) int {
	n.now = op{}
	if len(t) == 0 {
		n.say(unknown)
		return 0
	}
	name := string(t[0])
	if len(name) == 2 && name[0] == 'm' {
		return n.meta(name[1], line, t, b)
	}
	args := len(t) - 1
	o := &n.now
	o.answer = (*op).appendText
	switch {
	case name == "get" && args >= 1, name == "gets" && args >= 1:
		o.versions = name == "gets"
		n.get(line, t, 1)
		return 0
	case name == "gat" && args >= 1, name == "gats" && args >= 1:
		o.versions = name == "gats"
		o.command = GetAndTouch
		if n.expiry(t[1]) {
			n.get(line, t, 2)
		}
		return 0
	}
	o.quiet = args > 0 && string(t[args]) == "noreply"
	switch c := storage(name); {
	case c == CompareAndSet && (args == 5 || args == 6), c != Get && c != CompareAndSet && (args == 4 || args == 5):
		return n.store(c, t, b)
	case c != Get:
		o.quiet = false
		n.refuse(unknown, unknownSize)
	case name == "delete" && args >= 1 && args <= 3:
		n.delete(t)
	case name == "incr" && (args == 2 || args == 3):
		n.increment(Increment, t)
	case name == "decr" && (args == 2 || args == 3):
		n.increment(Decrement, t)
	case name == "touch" && (args == 2 || args == 3):
		o.command = Touch
		if n.key(t[1]) && n.expiry(t[2]) {
			n.do()
		}
	case name == "flush_all" && args <= 2:
		n.flushAll(t[1:])
	case name == "verbosity" && (args == 1 || args == 2):
		if _, ok := number(t[1]); ok {
			n.say("OK\r\n")
		} else {
			n.say(badFormat)
		}
	case name == "version": // by which clients and load balancers find out whether a server is of any use
		if store.Ready(n.s.cfg.Store) != nil {
			n.conn.Answer(words(noAnswer))
		} else {
			n.conn.Answer(words("VERSION " + version + "\r\n"))
		}
	case name == "stats":
		n.stats(t[1:])
	case name == "quit":
		n.quit()
	case args > 0 && bytes.HasPrefix(t[args], []byte("HTTP/")):
		// A browser that was lured here sends commands in the body of its request.
		n.ended = foreign("HTTP")
	default:
		if o.quiet {
			args--
		}
		o.quiet = false
		_, ok := integer(t[args])
		if ok && args >= 4 && !slices.Contains(valueless, name) { // as with SET k 0 0 5
			n.refuse(unknown, unknownSize)
		} else {
			n.say(unknown)
		}
	}
	return 0
}

// valueless are the commands without a value that a number may end.
var valueless = []string{"incr", "decr", "touch", "delete", "flush_all", "verbosity"}

// unknownSize is the size of a value that may follow a line which does not tell it.
const unknownSize = -1

// refuse refuses a command by its line. The value of size bytes that follows is skipped, so that no part of it is taken
// for a command. Where the size is not known, the connection ends.
func (n *session) refuse(w words, size int64) {
	n.say(w)
	if size == unknownSize {
		n.ended = errSize
		return
	}
	n.unwanted, n.lineEnd = size, true
}

// storage is the command with a value that has this name, or Get.
func storage(name string) Command {
	switch name {
	case "set":
		return Set
	case "add":
		return Add
	case "replace":
		return Replace
	case "append":
		return Append
	case "prepend":
		return Prepend
	case "cas":
		return CompareAndSet
	}
	return Get
}

// isKey tells whether a client may use a key.
func isKey(key []byte) bool { return len(key) <= wire.MaxKey && !store.IsOwn(key) }

// key sets the key, or refuses the request.
func (n *session) key(key []byte) bool {
	if !isKey(key) {
		n.say(badFormat)
		return false
	}
	n.now.key = key
	return true
}

// expiry sets the timeout, or refuses the request.
func (n *session) expiry(word []byte) bool {
	expiry, ok := integer(word)
	if !ok {
		n.say(badExpiry)
		return false
	}
	n.now.timeout = timeout(expiry, n.conn.Arrival())
	return true
}

// store carries out a command with a value: NAME KEY FLAGS EXPIRY SIZE [VERSION].
func (n *session) store(c Command, t [][]byte, b []byte) int {
	o := &n.now
	o.command, o.exact = c, c == CompareAndSet
	flags, ok := number(t[2])
	expiry, ok2 := integer(t[3])
	size, ok3 := integer(t[4])
	if o.exact {
		var ok4 bool
		o.version, ok4 = number(t[5])
		ok = ok && ok4
	}
	switch {
	case !ok || !ok2 || !ok3 || size < 0 || size > maxSize:
		// Of a key with a space in it, the second word is where the flags should be: no number is what it seems.
		n.refuse(badFormat, unknownSize)
		return 0
	case flags > math.MaxUint32 || !isKey(t[1]):
		n.refuse(badFormat, size)
		return 0
	}
	o.key = t[1]
	o.flags, o.timeout = uint32(flags), timeout(expiry, n.conn.Arrival())
	return n.value(int(size), b)
}

// value carries out the command in n.now when its value has arrived, which is at the front of b.
func (n *session) value(size int, b []byte) int {
	switch {
	case size > n.s.cfg.MaxValue:
		n.unwanted, n.lineEnd = int64(size), true
		n.refuseLarge()
		return 0
	case len(b) < size+2 && n.conn.Starved():
		n.unwanted, n.lineEnd = int64(size), true
		n.refuseFor(store.ErrFull)
		return 0
	case len(b) < size+2:
		return more
	case string(b[size:size+2]) != "\r\n":
		if n.now.name != nil {
			n.now.quiet = false // a meta command is quiet about success only
		}
		n.refuse(badChunk, unknownSize)
	default:
		if o := &n.now; o.exact && (o.command == Set || o.command == Replace) {
			o.command = CompareAndSet
		}
		n.now.value = b[:size]
		n.do()
	}
	return size + 2
}

// refuseLarge answers a command whose value is too large.
func (n *session) refuseLarge() {
	o := &n.now
	if o.large = o.command == Set; o.large {
		n.do()
		return
	}
	n.refuseFor(wire.DataRange)
}

// refuseFor answers the order in n.now with err, without executing it.
func (n *session) refuseFor(err error) {
	o := &n.now
	o.s, o.arrival, o.err = n.s, n.conn.Arrival(), err
	n.conn.Answer(o)
}

// delete carries out delete KEY [0] [noreply]. Old clients send the 0.
func (n *session) delete(t [][]byte) {
	zero := len(t) > 2 && string(t[2]) == "0"
	if len(t) == 3 && !zero && !n.now.quiet || len(t) == 4 && !(zero && n.now.quiet) {
		n.say(badDelete)
		return
	}
	n.now.command = Delete
	if n.key(t[1]) {
		n.do()
	}
}

func (n *session) increment(c Command, t [][]byte) {
	if !n.key(t[1]) {
		return
	}
	var ok bool
	n.now.command = c
	if n.now.delta, ok = number(t[2]); !ok {
		n.say(badDelta)
		return
	}
	n.do()
}

// flushAll carries out flush_all [0] [noreply].
func (n *session) flushAll(args [][]byte) {
	if n.now.quiet {
		args = args[:len(args)-1]
	}
	if !n.s.cfg.AllowFlush {
		n.say(noFlush)
		return
	}
	if len(args) > 0 {
		if !n.expiry(args[0]) {
			return
		}
		if n.now.timeout > 0 {
			n.say(noDelay)
			return
		}
	}
	n.now.command = Flush
	n.do()
}

// appendText appends the answer of the text protocol.
func (o *op) appendText(dst []byte, out *outcome) []byte {
	if o.quiet {
		return dst
	}
	if o.command.gets() {
		return o.appendValue(dst, out)
	}
	if o.command.counts() && out.err == nil {
		return append(strconv.AppendUint(dst, out.number, 10), "\r\n"...)
	}
	return append(dst, o.text(out.err)...)
}

// text is the answer of the text protocol to a command without a result of its own.
func (o *op) text(err error) string {
	switch err {
	case nil:
		switch o.command {
		case Touch:
			return "TOUCHED\r\n"
		case Delete:
			return "DELETED\r\n"
		case Flush:
			return "OK\r\n"
		}
		return "STORED\r\n"
	case wire.NotOK:
		switch o.command {
		case Replace, Append, Prepend:
			return "NOT_STORED\r\n"
		case Flush: // the store does not allow it
			return string(noFlush)
		}
		return "NOT_FOUND\r\n"
	case wire.MatchingSession, errGrown:
		return "NOT_STORED\r\n"
	case wire.OtherVersion:
		return "EXISTS\r\n"
	case wire.DataRange:
		return tooLarge
	case errNumber:
		return notANumber
	case store.ErrFull:
		return noMemory
	}
	return noAnswer
}
