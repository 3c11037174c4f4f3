package resp

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/distcache/distcache/wire/store"
)

// A command is what a client can ask, such as GET, or a part of one: CLIENT ID is the part client|id of CLIENT.
//
// # How to add a command
//
// Add a row to the list of its group, such as hashCommands in hash.go, and write its handler, do:
//
//	{name: "hstrlen", arity: 3, keys: oneKey, do: on(wire.TypeHash, (*call).hstrlen)},
//
//	func (c *call) hstrlen(h *held) error {
//		e, _, _ := h.Find(c.args[2])
//		c.number(int64(len(e.Value)))
//		return nil
//	}
//
// A handler finds records with c.get and c.look, changes them with c.put, and appends its answer with c.number, c.bulk
// and the like, in the client's dialect. All that it does takes place at one moment. It may be called again, when
// another client was quicker: so it keeps nothing outside the call, and neither waits nor asks the time (that is
// c.arrival). A refusal is an error: one of the words in reply.go, or what refusal makes. Then the client hears that
// and nothing else, and nothing has changed. Errors of c.get and the others are returned as they are.
//
// A handler that allocates more than a copy of its value and a little per argument calls c.reserve first: see
// memory.go. Each command also needs a case in the test of internal/e2e/limits.
//
// The same handler serves the command in a transaction and in a script. The row says all that is to be known before:
// how many arguments there are, and which are keys. Their records are read together before the handler is called; it
// may ask for others, which takes more time. COMMAND and its parts answer from the row too.
type command struct {
	name  string
	arity int    // arguments with the name; negative: at least so many
	keys  [3]int // the first argument that is a key, the last (negative: from the end), and the step between them
	// more finds the keys that keys does not tell, as places in args: after a number of keys, say.
	moreKeys func(args [][]byte) []int

	do func(*call) error // the handler of a command about records

	writes            bool // it may change the store
	frees             bool // and needs no memory for that
	allowedBeforeAuth bool // it is allowed before the password has been given
	immediate         bool // a transaction does not queue it, and no script can call it

	noScript bool // no script can call it

	// in are categories by which users get rights, as in Redis, besides those that its list and its other fields tell.
	acl        string
	categories []string

	metaOnly       bool // it needs no values of its keys' records
	undeclaredKeys bool // it asks for keys that it does not name
	functions      bool // it reads the functions' record
	splittable     bool // it answers with a sum over its keys, and takes each for itself
	// blind tells whether a command goes by nothing that there was. Then the records are not read before.
	blind      func(args [][]byte) bool
	singleRead bool // it reads the record of its first argument, and no other
	amplifies  bool // its answer may have more bytes than the record, as that of HMGET with a field twice
	blocks     int  // first, last or option, if it may wait until there is something to take

	// request, if not nil, makes one request to the store of a command about a string of database 0, if it is no more
	// than that. It is the quickest way. Then do has all it needs; of a command that writes, stored is called in place
	// of do, with whether the condition held.
	request func(*call, *store.Request) bool
	stored  func(*call, bool)

	subcommands map[string]*command // by the first argument, in lower case

	// run answers a command that is about the connection or the server, and has no records to do with. With do, run
	// goes first, and do follows if it returns nothing; in a transaction or script there is only do. The arguments are
	// lent.
	run func(n *clientConn, args [][]byte) staticReply

	// scratch, if not nil, returns the memory that run needs beyond a few copies of the arguments.
	scratch func(s *Server, args [][]byte) int

	stats *commandCounter
}

// What command.keys is for most commands.
var (
	noKeys        = [3]int{}
	oneKey        = [3]int{1, 1, 1}
	twoKeys       = [3]int{1, 2, 1}
	allKeys       = [3]int{1, -1, 1}
	keyPairs      = [3]int{1, -1, 2} // each with a value behind it
	allButLast    = [3]int{1, -2, 1}
	subcommandKey = [3]int{2, 2, 1} // of a part such as XGROUP CREATE
)

// keysOf finds which arguments are keys.
func (c *command) keysOf(args [][]byte) (indexes []int) {
	last := c.keys[1]
	if last < 0 {
		last += len(args)
	}
	for i := c.keys[0]; i > 0 && i <= last && i < len(args); i += c.keys[2] {
		indexes = append(indexes, i)
	}
	if c.moreKeys != nil {
		indexes = append(indexes, c.moreKeys(args)...)
	}
	return indexes
}

// numbered is command.more for commands that have the number of their keys at a place, and the keys behind it.
func numKeysAt(at int) func(args [][]byte) []int {
	return func(args [][]byte) (places []int) {
		if at >= len(args) {
			return nil
		}
		n, _ := integer(args[at])
		for i := at + 1; i < len(args) && n > 0; i, n = i+1, n-1 {
			places = append(places, i)
		}
		return places
	}
}

// commands makes the table of all commands, by name.
func newCommandTable() map[string]*command {
	lists := map[string][]*command{
		"string": stringCommands(), "bitmap": bitCommands(), "keyspace": keyCommands(), "hash": hashCommands(),
		"set": setCommands(), "sortedset": sortedSetCommands(), "list": listCommands(), "stream": streamCommands(),
		"scripting": scriptCommands(), "transaction": transactionCommands(),
		"connection": connectionCommands(), "": serverCommands(),
	}
	byName := make(map[string]*command)
	for category, list := range lists {
		for _, c := range list {
			byName[c.name] = c
			c.finish(category)
			c.subcommands = maps.Clone(c.subcommands)
			for name, p := range c.subcommands { // which servers share but for the figures
				own := *p
				c.subcommands[name] = &own
				own.finish(category)
			}
		}
	}
	return byName
}

// finish makes what follows from the fields of a row.
func (c *command) finish(category string) {
	c.stats = new(commandCounter)
	c.singleRead = !c.writes && c.keys == oneKey && c.moreKeys == nil && !c.metaOnly && !c.undeclaredKeys
	if c.categories = strings.Fields(c.acl); c.subcommands != nil && c.run == nil {
		return // its parts have categories
	}
	c.categories = append(c.categories, category)
	if c.blocks != 0 {
		c.categories = append(c.categories, "blocking")
	}
	about := category != "transaction" && category != "" && (category != "scripting" || strings.Contains(c.name, "|"))
	if about && c.writes {
		c.categories = append(c.categories, "write")
	} else if about && c.do != nil && category != "scripting" && category != "connection" {
		c.categories = append(c.categories, "read")
	}
}

func transactionCommands() []*command {
	return []*command{
		{name: "multi", arity: 1, immediate: true, run: (*clientConn).multi},
		{name: "exec", arity: 1, immediate: true, writes: true, run: (*clientConn).prepareExec, do: (*call).exec},
		{name: "discard", arity: 1, immediate: true, run: (*clientConn).discard},
		{name: "watch", arity: -2, keys: allKeys, immediate: true, metaOnly: true, run: (*clientConn).prepareWatch,
			do: (*call).watch},
		{name: "unwatch", arity: 1, noScript: true, run: (*clientConn).unwatch},
	}
}

func connectionCommands() []*command {
	return []*command{
		{name: "ping", arity: -1, run: (*clientConn).ping},
		{name: "echo", arity: 2, run: (*clientConn).echo},
		{name: "select", arity: 2, run: (*clientConn).selectDB, do: (*call).selectNested},
		{name: "auth", arity: -2, noScript: true, allowedBeforeAuth: true, run: (*clientConn).auth},
		{name: "hello", arity: -1, noScript: true, allowedBeforeAuth: true, run: (*clientConn).hello},
		{name: "reset", arity: 1, allowedBeforeAuth: true, immediate: true, run: (*clientConn).reset},
		{name: "quit", arity: -1, allowedBeforeAuth: true, immediate: true, run: (*clientConn).quit},
		{name: "client", arity: -2, noScript: true, subcommands: clientSubcommands},
		{name: "readonly", arity: 1, run: noCluster},
		{name: "readwrite", arity: 1, run: noCluster},
		{name: "command", arity: -1, run: (*clientConn).command, subcommands: commandSubcommands},
	}
}

// serverCommands are the commands about the server, and those that have no category to themselves.
func serverCommands() []*command {
	return []*command{
		{name: "time", arity: 1, run: serverTime},
		{name: "role", arity: 1, acl: "admin dangerous", run: (*clientConn).role},
		{name: "cluster", arity: -2, noScript: true, run: noCluster},
		{name: "config", arity: -2, noScript: true, subcommands: configSubcommands},
		{name: "info", arity: -1, acl: "dangerous", do: (*call).info},
		{name: "acl", arity: -2, noScript: true, subcommands: aclSubcommands},
		{name: "memory", arity: -2, subcommands: memorySubcommands},
		{name: "sort", arity: -2, keys: oneKey, moreKeys: sortStoreKey, undeclaredKeys: true, writes: true,
			acl: "write set sortedset list dangerous", do: (*call).sort},
		{name: "sort_ro", arity: -2, keys: oneKey, undeclaredKeys: true, acl: "read set sortedset list dangerous",
			do: (*call).sort},
	}
}

// inCategory tells whether a command is in a category.
func (c *command) inCategory(category string) bool {
	return category == "all" || category != "" && slices.Contains(c.categories, category)
}

// fits tells whether a command may have so many arguments, with its name.
func (c *command) acceptsArgs(n int) bool { return n == c.arity || c.arity < 0 && n >= -c.arity }

// takes is how many bytes of memory it takes to carry out a command for several keys, 0 for one key.
func (c *command) multiKeyCost(args [][]byte) (size int) {
	if c.keys[1] < 0 && len(args) > 2 {
		for _, arg := range args {
			size += len(arg) + keyCost
		}
	}
	return size
}

// is tells whether an argument is a word, in any case.
func is(arg []byte, word string) bool {
	return len(arg) == len(word) && strings.EqualFold(string(arg), word)
}

// find finds the command that a client asks for, or says why it is refused.
func (s *Server) find(args [][]byte) (c *command, refused staticReply) {
	c = s.lookup(args[0])
	if c == nil {
		return nil, unknownCommand(args)
	}
	if c.subcommands != nil && len(args) > 1 {
		p := c.subcommands[strings.ToLower(string(args[1]))]
		if p == nil {
			return nil, errorReply(fmt.Sprintf("unknown subcommand '%.128s'. Try %s HELP.",
				args[1], strings.ToUpper(c.name)))
		}
		c = p
	}
	if !c.acceptsArgs(len(args)) {
		return c, wrongArity(c.name)
	}
	return c, ""
}

// named finds a command by its name in any case, or returns nil.
func (s *Server) lookup(name []byte) *command {
	var lower [16]byte
	if len(name) > len(lower) {
		return nil
	}
	for i, c := range name {
		if c >= 'A' && c <= 'Z' {
			c += 'a' - 'A'
		}
		lower[i] = c
	}
	return s.table[string(lower[:len(name)])]
}

// noCluster tells a client that looks for a Redis cluster that this is none. What is behind the store does not matter.
func noCluster(*clientConn, [][]byte) staticReply {
	return "-ERR This instance has cluster support disabled\r\n"
}

func wrongArity(name string) staticReply {
	return staticReply("-ERR wrong number of arguments for '" + name + "' command\r\n")
}

// unknown refuses a command that there is not, and shows 128 bytes of it.
func unknownCommand(args [][]byte) staticReply {
	shown := func(b []byte, limit int) []byte {
		b, _, _ = bytes.Cut(b, []byte{0})
		return b[:min(len(b), limit)]
	}
	var rest []byte
	for _, arg := range args[1:] {
		if len(rest) >= 128 {
			break
		}
		rest = fmt.Appendf(rest, "'%s' ", shown(arg, 128-len(rest)))
	}
	return errorReply(fmt.Sprintf("unknown command '%s', with args beginning with: %s", shown(args[0], 128), rest))
}

// refusal is an error with a text that may have come from the client in part.
func errorReply(text string) staticReply { return codedError("ERR", text) }

// failure is an error with a code, by which clients tell what to do.
func codedError(code, text string) staticReply {
	return staticReply("-" + code + " " + strings.NewReplacer("\r", " ", "\n", " ").Replace(text) + "\r\n")
}

// newSubcommands names the parts of a command. Scripts can call those that are about records, and those of COMMAND.
func newSubcommands(name string, parts ...*command) map[string]*command {
	all, forScripts := make(map[string]*command, len(parts)), []string{"object", "xgroup", "xinfo", "command"}
	for _, p := range parts {
		all[p.name] = p
		p.name = name + "|" + p.name
		p.noScript = !slices.Contains(forScripts, name)
	}
	return all
}
