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
	maxLine    = 2048              // bytes of a line, unless it is a get
	maxGetLine = 1 << 20           // the same of a get
	maxTokens  = 24                // words of a line that are looked at, unless it is a get
	maxSize    = math.MaxInt32 - 2 // bytes that a value may be said to have

	version = "1.6.18" // the memcached that gives the same answers; clients read it as a number
)

// Refusals, in memcached's words.
const (
	unknown          = staticReply("ERROR\r\n")
	badFormat        = staticReply("CLIENT_ERROR bad command line format\r\n")
	badExpiry        = staticReply("CLIENT_ERROR invalid exptime argument\r\n")
	badChunk         = staticReply("CLIENT_ERROR bad data chunk\r\n")
	badDelta         = staticReply("CLIENT_ERROR invalid numeric delta argument\r\n")
	badDelete        = staticReply("CLIENT_ERROR bad command line format.  Usage: delete <key> [noreply]\r\n")
	noFlush          = staticReply("CLIENT_ERROR flush_all not allowed\r\n")
	noDelay          = staticReply("CLIENT_ERROR flush_all takes no delay\r\n")
	notANumber       = "CLIENT_ERROR cannot increment or decrement non-numeric value\r\n"
	tooLarge         = "SERVER_ERROR object too large for cache\r\n"
	noMemory         = "SERVER_ERROR out of memory storing object\r\n"
	temporaryFailure = "SERVER_ERROR temporary failure\r\n"
	endOfValues      = "END\r\n"
)

// more says that the value behind a line has not arrived whole.
const needMore = -1

// parseText takes a line, with the value that belongs to it, or one key of a get of several.
func (s *session) parseText(b []byte) (int, error) {
	if s.multiGet.left > 0 {
		return s.parseNextKey(b), nil
	}
	end := bytes.IndexByte(b[s.searched:], '\n')
	if end < 0 {
		s.searched = len(b)
		if len(b) > maxLine && !isGet(b) {
			return 0, errLine
		}
		return 0, nil
	}
	end += s.searched
	line := bytes.TrimSuffix(b[:end], []byte("\r"))
	var tokens [maxTokens][]byte
	after := s.handleLine(line, split(line, &tokens), b[end+1:])
	if after == needMore {
		s.searched = end
		return 0, nil
	}
	s.searched = 0
	if s.multiGet.left > 0 {
		s.multiGet.left += end - len(line) + 1
		return s.multiGet.from, nil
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
func skipWords(line []byte, words int) []byte {
	for range words {
		_, line = cut(line)
	}
	return line
}

// say answers the request that is being taken, unless it is quiet.
func (s *session) reply(w staticReply) {
	if !s.current.quiet {
		s.conn.Answer(w)
	}
}

// line carries out the command of a line, whose words are t. b is what follows the line. The result is how much of b
// belongs to the command, or more.
func (s *session) handleLine(line []byte, t [][]byte, b []byte) int {
	s.current = op{}
	if len(t) == 0 {
		s.reply(unknown)
		return 0
	}
	name := string(t[0])
	if len(name) == 2 && name[0] == 'm' {
		return s.meta(name[1], line, t, b)
	}
	args := len(t) - 1
	o := &s.current
	o.appendReply = (*op).appendText
	switch {
	case name == "get" && args >= 1, name == "gets" && args >= 1:
		o.versions = name == "gets"
		s.get(line, t, 1)
		return 0
	case name == "gat" && args >= 1, name == "gats" && args >= 1:
		o.versions = name == "gats"
		o.command = GetAndTouch
		if s.expiry(t[1]) {
			s.get(line, t, 2)
		}
		return 0
	}
	o.quiet = args > 0 && string(t[args]) == "noreply"
	switch c := storageCommand(name); {
	case c == CompareAndSet && (args == 5 || args == 6), c != Get && c != CompareAndSet && (args == 4 || args == 5):
		return s.store(c, t, b)
	case c != Get:
		o.quiet = false
		s.refuse(unknown, unknownSize)
	case name == "delete" && args >= 1 && args <= 3:
		s.delete(t)
	case name == "incr" && (args == 2 || args == 3):
		s.increment(Increment, t)
	case name == "decr" && (args == 2 || args == 3):
		s.increment(Decrement, t)
	case name == "touch" && (args == 2 || args == 3):
		o.command = Touch
		if s.key(t[1]) && s.expiry(t[2]) {
			s.dispatch()
		}
	case name == "flush_all" && args <= 2:
		s.flushAll(t[1:])
	case name == "verbosity" && (args == 1 || args == 2):
		if _, ok := parseUint(t[1]); ok {
			s.reply("OK\r\n")
		} else {
			s.reply(badFormat)
		}
	case name == "version": // by which clients and load balancers find out whether a server is of any use
		if store.Ready(s.server.cfg.Store) != nil {
			s.conn.Answer(staticReply(temporaryFailure))
		} else {
			s.conn.Answer(staticReply("VERSION " + version + "\r\n"))
		}
	case name == "stats":
		s.stats(t[1:])
	case name == "quit":
		s.quit()
	case args > 0 && bytes.HasPrefix(t[args], []byte("HTTP/")):
		// A browser that was lured here sends commands in the body of its request.
		s.closeErr = wrongProtocolError("HTTP")
	default:
		if o.quiet {
			args--
		}
		o.quiet = false
		_, ok := parseInt(t[args])
		if ok && args >= 4 && !slices.Contains(valueless, name) { // as with SET k 0 0 5
			s.refuse(unknown, unknownSize)
		} else {
			s.reply(unknown)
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
func (s *session) refuse(w staticReply, size int64) {
	s.reply(w)
	if size == unknownSize {
		s.closeErr = errSize
		return
	}
	s.skipBytes, s.expectCRLF = size, true
}

// storage is the command with a value that has this name, or Get.
func storageCommand(name string) Command {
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
func (s *session) key(key []byte) bool {
	if !isKey(key) {
		s.reply(badFormat)
		return false
	}
	s.current.key = key
	return true
}

// expiry sets the timeout, or refuses the request.
func (s *session) expiry(word []byte) bool {
	expiry, ok := parseInt(word)
	if !ok {
		s.reply(badExpiry)
		return false
	}
	s.current.timeout = timeout(expiry, s.conn.Arrival())
	return true
}

// store carries out a command with a value: NAME KEY FLAGS EXPIRY SIZE [VERSION].
func (s *session) store(c Command, t [][]byte, b []byte) int {
	o := &s.current
	o.command, o.checkVersion = c, c == CompareAndSet
	flags, ok := parseUint(t[2])
	expiry, ok2 := parseInt(t[3])
	size, ok3 := parseInt(t[4])
	if o.checkVersion {
		var ok4 bool
		o.version, ok4 = parseUint(t[5])
		ok = ok && ok4
	}
	switch {
	case !ok || !ok2 || !ok3 || size < 0 || size > maxSize:
		// Of a key with a space in it, the second word is where the flags should be: no number is what it seems.
		s.refuse(badFormat, unknownSize)
		return 0
	case flags > math.MaxUint32 || !isKey(t[1]):
		s.refuse(badFormat, size)
		return 0
	}
	o.key = t[1]
	o.flags, o.timeout = uint32(flags), timeout(expiry, s.conn.Arrival())
	return s.value(int(size), b)
}

// value carries out the command in n.now when its value has arrived, which is at the front of b.
func (s *session) value(size int, b []byte) int {
	switch {
	case size > s.server.cfg.MaxValue:
		s.skipBytes, s.expectCRLF = int64(size), true
		s.refuseLarge()
		return 0
	case len(b) < size+2 && s.conn.Starved():
		s.skipBytes, s.expectCRLF = int64(size), true
		s.refuseWithError(store.ErrFull)
		return 0
	case len(b) < size+2:
		return needMore
	case string(b[size:size+2]) != "\r\n":
		if s.current.rawKey != nil {
			s.current.quiet = false // a meta command is quiet about success only
		}
		s.refuse(badChunk, unknownSize)
	default:
		if o := &s.current; o.checkVersion && (o.command == Set || o.command == Replace) {
			o.command = CompareAndSet
		}
		s.current.value = b[:size]
		s.dispatch()
	}
	return size + 2
}

// refuseLarge answers a command whose value is too large.
func (s *session) refuseLarge() {
	o := &s.current
	if o.oversized = o.command == Set; o.oversized {
		s.dispatch()
		return
	}
	s.refuseWithError(wire.DataRange)
}

// refuseWithError answers the order in n.now with err, without executing it.
func (s *session) refuseWithError(err error) {
	o := &s.current
	o.s, o.arrival, o.err = s.server, s.conn.Arrival(), err
	s.conn.Answer(o)
}

// delete carries out delete KEY [0] [noreply]. Old clients send the 0.
func (s *session) delete(t [][]byte) {
	zero := len(t) > 2 && string(t[2]) == "0"
	if len(t) == 3 && !zero && !s.current.quiet || len(t) == 4 && !(zero && s.current.quiet) {
		s.reply(badDelete)
		return
	}
	s.current.command = Delete
	if s.key(t[1]) {
		s.dispatch()
	}
}

func (s *session) increment(c Command, t [][]byte) {
	if !s.key(t[1]) {
		return
	}
	var ok bool
	s.current.command = c
	if s.current.delta, ok = parseUint(t[2]); !ok {
		s.reply(badDelta)
		return
	}
	s.dispatch()
}

// flushAll carries out flush_all [0] [noreply].
func (s *session) flushAll(args [][]byte) {
	if s.current.quiet {
		args = args[:len(args)-1]
	}
	if !s.server.cfg.AllowFlush {
		s.reply(noFlush)
		return
	}
	if len(args) > 0 {
		if !s.expiry(args[0]) {
			return
		}
		if s.current.timeout > 0 {
			s.reply(noDelay)
			return
		}
	}
	s.current.command = Flush
	s.dispatch()
}

// appendText appends the answer of the text protocol.
func (o *op) appendText(dst []byte, out *outcome) []byte {
	if o.quiet {
		return dst
	}
	if o.command.returnsValue() {
		return o.appendValue(dst, out)
	}
	if o.command.isArithmetic() && out.err == nil {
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
	case wire.MatchingSession, errResultTooLarge:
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
	return temporaryFailure
}
