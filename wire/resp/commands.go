package resp

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/distcache/distcache/wire/store"
)

// A tableRow is a row of the command table. It describes a Redis command such as GET, or a subcommand such as CLIENT ID,
// whose name is "client|id".
//
// # How to add a command
//
// Add a row to the list for its group, such as hashCommands in cmd_hash.go, and write its handler:
//
//	{name: "hstrlen", arity: 3, keys: oneKey, do: on(wire.TypeHash, (*call).hstrlen)},
//
//	func (c *call) hstrlen(h *openCollection) error {
//		e, _, _ := h.Find(c.args[2])
//		c.number(int64(len(e.Value)))
//		return nil
//	}
//
// A handler reads records with c.get and c.getMeta, writes them with c.put, and appends its reply with methods such as
// c.number and c.bulk. Each write names the keyspace notifications that Redis sends for it; see package notify. The
// handler runs in an optimistic transaction and must follow these rules:
//
//  1. All of its effects are applied atomically. After a conflict with another client it is run again, so it must not
//     keep state outside the call, block, or read the clock (use c.arrival).
//  2. To reject the command, it returns a staticReply from reply.go or the result of errorReply. The client then
//     receives only that error, and the handler's writes are rolled back.
//  3. It returns errors from c.get, c.put and similar methods unchanged.
//  4. It calls c.reserve before it allocates more than a copy of its value plus a little per argument. See memory.go.
//
// The same handler serves the command in transactions and scripts. The row declares the number of arguments and which
// of them are keys. The declared keys are prefetched in one batch before the handler runs. The handler may read other
// keys, but more slowly. The replies to COMMAND are also derived from the row.
//
// Finally, add a test case for the command to internal/e2e/limits, and for a write also to testdata/notifications.txt.
// Then regenerate docs/redis-commands.md:
//
//	go test ./wire/resp -run TestCommandsPage -update-commands
type tableRow struct {
	name  string
	arity int // arity is the number of arguments, including the command name. A negative value -n means at least n.
	// keys locates the key arguments: the index of the first key, the index of the last key (negative values count from
	// the end), and the step between keys.
	keys [3]int
	// moreKeys, if not nil, returns the indexes in args of keys whose position is not fixed, such as the keys that
	// follow a numkeys argument.
	moreKeys func(args [][]byte) []int

	do func(*call) error // handler for a command that accesses the store

	writes            bool // whether the command may modify the store
	frees             bool // whether the write is allowed even when maxmemory is exceeded
	allowedBeforeAuth bool // whether a client may send the command before it has authenticated
	// immediate marks a command, such as EXEC, that is not queued after MULTI. Scripts cannot call it.
	immediate bool

	noScript bool // whether scripts are forbidden to call the command
	// allowedWhileSubscribed marks the few commands that a RESP2 connection may send while it has subscriptions.
	allowedWhileSubscribed bool
	publishes              bool // whether the command publishes a message
	// channels says which arguments are channels, for a user's channel rules: firstChannel, allChannels or allPatterns.
	// It is 0 if none is.
	channels int

	// acl lists extra ACL categories of the command, separated by spaces. Categories that follow from the command's
	// data type or other fields, such as "hash" and "blocking", are added automatically.
	acl        string
	categories []string

	metaOnly       bool // whether the command needs only the metadata of its keys, not the values
	undeclaredKeys bool // whether the command reads keys that its arguments do not name, as SORT does
	functions      bool // whether the command reads the record that stores the FUNCTION libraries
	// splittable marks a command, such as DEL, that handles each key independently and replies with a total. It can be
	// executed in chunks.
	splittable bool
	// blind, if not nil, reports whether the command is a blind write with these arguments: it overwrites its keys
	// regardless of their current state. The keys of a blind write are not prefetched.
	blind      func(args [][]byte) bool
	singleRead bool // whether the command only reads the key in its first argument
	// amplifies marks a command whose reply can be larger than the stored value, such as HMGET with a repeated field.
	amplifies bool
	// blocks says where a blocking command has its timeout: timeoutFirst, timeoutLast or blockOption. It is 0 for other
	// commands.
	blocks int

	// request is an optional fast path for a command on one string in database 0. It translates the command to a single
	// store request, which avoids a transaction. It returns false if the arguments do not allow that.
	//
	// When the store has responded, a read builds its reply with the handler in the field do. A write uses the handler
	// in the field stored, whose boolean argument says whether the write's condition (such as NX) was met.
	request func(*call, *store.Request) bool
	stored  func(*call, bool)

	subcommands map[string]*tableRow // subcommands by lower-case name, or nil if there are none

	// run is the handler for a command that uses only the connection or the server, and not the store. It must not
	// retain args.
	//
	// A command may also have a store handler, in the field do. In that case run is called first, and the store handler
	// is called only if run returns an empty reply. Inside a transaction or script, only the store handler is called.
	run func(n *clientConn, args [][]byte) staticReply

	// scratch, if not nil, returns how many bytes of temporary memory the handler tableRow.run needs for args. The
	// result excludes a few copies of the arguments, which are always reserved.
	scratch func(s *Server, args [][]byte) int

	stats *commandCounter
}

// These are the values of tableRow.channels.
const (
	firstChannel = 1 + iota
	allChannels
	allPatterns
)

// commandGroups returns the definitions of all Redis commands, grouped by ACL category, such as "hash" or "list".
// Commands that manage the server are under the key "", because they share no category.
func commandGroups() map[string][]*tableRow {
	return map[string][]*tableRow{
		"string": stringCommands(), "bitmap": bitCommands(), "keyspace": keyCommands(), "hash": hashCommands(),
		"set": setCommands(), "sortedset": sortedSetCommands(), "list": listCommands(), "stream": streamCommands(),
		"hyperloglog": hyperLogLogCommands(), "scripting": scriptCommands(), "transaction": transactionCommands(),
		"pubsub": pubsubCommands(), "connection": connectionCommands(), "": serverCommands(),
	}
}

// newCommandTable returns a new table of all commands, keyed by lower-case name.
func newCommandTable() map[string]*tableRow {
	byName := make(map[string]*tableRow)
	for category, list := range commandGroups() {
		for _, c := range list {
			byName[c.name] = c
			c.finish(category)
			c.subcommands = maps.Clone(c.subcommands)
			// Copy the subcommands, because their definitions are global but each server keeps its own statistics.
			for name, p := range c.subcommands {
				own := *p
				c.subcommands[name] = &own
				own.finish(category)
			}
		}
	}
	return byName
}

// finish initializes the fields of c that are derived from its definition, such as its statistics counters and ACL
// categories. category is the ACL category that c shares with related commands, such as "hash", or "" for none.
func (c *tableRow) finish(category string) {
	c.stats = new(commandCounter)
	c.singleRead = !c.writes && c.keys == oneKey && c.moreKeys == nil && !c.metaOnly && !c.undeclaredKeys
	if c.categories = strings.Fields(c.acl); c.subcommands != nil && c.run == nil {
		return // A command such as CONFIG, which only groups subcommands, gets no ACL categories of its own.
	}
	c.categories = append(c.categories, category)
	if c.blocks != 0 {
		c.categories = append(c.categories, "blocking")
	}
	about := category != "transaction" && category != "pubsub" && category != "" &&
		(category != "scripting" || strings.Contains(c.name, "|"))
	if about && c.writes {
		c.categories = append(c.categories, "write")
	} else if about && c.do != nil && category != "scripting" && category != "connection" {
		c.categories = append(c.categories, "read")
	}
}

func transactionCommands() []*tableRow {
	return []*tableRow{
		{name: "multi", arity: 1, immediate: true, run: (*clientConn).multi},
		{name: "exec", arity: 1, immediate: true, writes: true, run: (*clientConn).prepareExec, do: (*call).exec},
		{name: "discard", arity: 1, immediate: true, run: (*clientConn).discard},
		{name: "watch", arity: -2, keys: allKeys, immediate: true, metaOnly: true, run: (*clientConn).prepareWatch,
			do: (*call).watch},
		{name: "unwatch", arity: 1, noScript: true, run: (*clientConn).unwatch},
	}
}

func connectionCommands() []*tableRow {
	return []*tableRow{
		{name: "ping", arity: -1, allowedWhileSubscribed: true, run: (*clientConn).ping},
		{name: "echo", arity: 2, run: (*clientConn).echo},
		{name: "select", arity: 2, run: (*clientConn).selectDB, do: (*call).selectNested},
		{name: "auth", arity: -2, noScript: true, allowedBeforeAuth: true, run: (*clientConn).auth},
		{name: "hello", arity: -1, noScript: true, allowedBeforeAuth: true, run: (*clientConn).hello},
		{name: "reset", arity: 1, allowedBeforeAuth: true, allowedWhileSubscribed: true, immediate: true,
			run: (*clientConn).reset},
		{name: "quit", arity: -1, allowedBeforeAuth: true, allowedWhileSubscribed: true, immediate: true,
			run: (*clientConn).quit},
		{name: "client", arity: -2, noScript: true, subcommands: clientSubcommands},
		{name: "wait", arity: 3, noScript: true, do: (*call).waitForReplicas},
		{name: "waitaof", arity: 4, noScript: true, do: (*call).waitForReplicas},
		{name: "asking", arity: 1, run: noCluster},
		{name: "readonly", arity: 1, run: noCluster},
		{name: "readwrite", arity: 1, run: noCluster},
		{name: "command", arity: -1, run: (*clientConn).command, subcommands: commandSubcommands},
	}
}

// serverCommands returns the commands that concern the server itself, plus SORT and SORT_RO, which belong to no single
// data type.
func serverCommands() []*tableRow {
	return []*tableRow{
		{name: "time", arity: 1, run: serverTime},
		{name: "role", arity: 1, acl: "admin dangerous", run: (*clientConn).role},
		{name: "sentinel", arity: -2, noScript: true, subcommands: sentinelSubcommands},
		{name: "cluster", arity: -2, run: noCluster},
		{name: "config", arity: -2, noScript: true, subcommands: configSubcommands},
		{name: "info", arity: -1, acl: "dangerous", do: (*call).info},
		{name: "acl", arity: -2, noScript: true, subcommands: aclSubcommands},
		{name: "memory", arity: -2, subcommands: memorySubcommands},
		{name: "slowlog", arity: -2, subcommands: slowLogSubcommands},
		{name: "latency", arity: -2, subcommands: latencySubcommands},
		{name: "module", arity: -2, subcommands: moduleSubcommands},
		{name: "lastsave", arity: 1, acl: "admin dangerous", run: (*clientConn).lastSave},
		{name: "lolwut", arity: -1, acl: "read", run: (*clientConn).lolwut},
		{name: "sort", arity: -2, keys: oneKey, moreKeys: sortStoreKey, undeclaredKeys: true, writes: true,
			acl: "write set sortedset list dangerous", do: (*call).sort},
		{name: "sort_ro", arity: -2, keys: oneKey, undeclaredKeys: true, acl: "read set sortedset list dangerous",
			do: (*call).sort},
	}
}

// inCategory reports whether the command belongs to the given ACL category.
func (c *tableRow) inCategory(category string) bool {
	return category == "all" || category != "" && slices.Contains(c.categories, category)
}

// acceptsArgs reports whether n arguments, including the command name, satisfy the command's arity.
func (c *tableRow) acceptsArgs(n int) bool { return n == c.arity || c.arity < 0 && n >= -c.arity }

// multiKeyCost estimates the bytes of memory needed to execute a command with a variable number of keys, such as MGET.
// It returns 0 for other commands, and for a single key.
func (c *tableRow) multiKeyCost(args [][]byte) (size int) {
	if c.keys[1] < 0 && len(args) > 2 {
		for _, arg := range args {
			size += len(arg) + keyCost
		}
	}
	return size
}

// find returns the command or subcommand that args names. If the name is unknown, it returns nil and an error reply. If
// the number of arguments is wrong, it returns the command and an error reply.
func (s *Server) find(args [][]byte) (c *tableRow, refused staticReply) {
	c = s.lookup(args[0])
	if c == nil {
		return nil, unknownCommand(args)
	}
	if c.subcommands != nil && len(args) > 1 {
		p := c.subcommands[strings.ToLower(string(args[1]))]
		if p == nil {
			return nil, codedError(unknownCode(c.name+"|", args[1]),
				fmt.Sprintf("unknown subcommand '%.128s'. Try %s HELP.", args[1], strings.ToUpper(c.name)))
		}
		c = p
	}
	if !c.acceptsArgs(len(args)) {
		return c, wrongArity(c.name)
	}
	return c, ""
}

// lookup returns the command with the given name, ignoring case, or nil if there is none.
func (s *Server) lookup(name []byte) *tableRow {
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

// noCluster rejects the Redis Cluster commands. The server always presents itself as a standalone Redis, even if its
// store is replicated.
func noCluster(*clientConn, [][]byte) staticReply {
	return "-ERR This instance has cluster support disabled\r\n"
}

// unknownCommand returns the error reply for an unknown command. The reply quotes up to 128 bytes of the name and about
// 128 bytes of the arguments.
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
	return codedError(unknownCode("", args[0]),
		fmt.Sprintf("unknown command '%s', with args beginning with: %s", shown(args[0], 128), rest))
}

// newSubcommands indexes the subcommands of the command name, and renames each to "name|subcommand". If parts has no
// HELP, it adds one that lists the subcommands. Scripts may call HELP, and every subcommand of some commands.
func newSubcommands(name string, parts ...*tableRow) map[string]*tableRow {
	all := make(map[string]*tableRow, len(parts))
	var names []string
	for _, p := range parts {
		names = append(names, strings.ToUpper(p.name))
	}
	if !slices.Contains(names, "HELP") {
		parts = append(parts, helpSubcommand(strings.ToUpper(name), slices.Sorted(slices.Values(names))...))
	}
	forScripts := slices.Contains(strings.Fields("object xgroup xinfo memory command slowlog pubsub"), name)
	for _, p := range parts {
		all[p.name] = p
		p.noScript = !forScripts && p.name != "help"
		p.name = name + "|" + p.name
	}
	return all
}

// helpSubcommand returns the HELP subcommand of the command named by the first parameter. The subcommand replies with
// the given lines, between Redis's standard header and footer.
func helpSubcommand(of string, lines ...string) *tableRow {
	all := appendHeader(nil, '*', len(lines)+3)
	all = fmt.Appendf(all, "+%s <subcommand> [<arg> [value] [opt] ...]. Subcommands are:\r\n", of)
	for _, line := range append(lines, "HELP", "    Prints this help.") {
		all = fmt.Appendf(all, "+%s\r\n", line)
	}
	return &tableRow{name: "help", arity: 2, run: func(*clientConn, [][]byte) staticReply { return staticReply(all) }}
}
