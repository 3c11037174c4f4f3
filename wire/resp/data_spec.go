package resp

import "github.com/distcache/distcache/wire/store"

// A Spec describes a Redis command or subcommand. The server uses it to check the number of arguments, to prefetch the
// keys, and to reply to COMMAND.
type Spec struct {
	name  string // name is in lower case. The server renames a subcommand to the form "xgroup|create".
	arity int    // arity is the number of arguments, including the command name. A negative value -n means at least n.
	// keys locates the key arguments: the index of the first key, the index of the last key (negative values count from
	// the end), and the step between keys.
	keys [3]int
	// moreKeys, if not nil, returns the indexes in args of keys whose position is not fixed, such as the keys that
	// follow a numkeys argument.
	moreKeys func(args [][]byte) []int

	Do func(*Call) error // the handler

	writes bool // whether the command may modify the store
	frees  bool // whether the write is allowed even when maxmemory is exceeded

	// acl lists extra ACL categories of the command, separated by spaces. Categories that follow from the command's
	// data type or other fields, such as "hash" and "blocking", are added automatically.
	acl string

	metaOnly       bool // whether the command needs only the metadata of its keys, not the values
	undeclaredKeys bool // whether the command reads keys that its arguments do not name, as SORT does
	// splittable marks a command, such as DEL, that handles each key independently and replies with a total. It can be
	// executed in chunks.
	splittable bool
	// blind, if not nil, reports whether the command is a blind write with these arguments: it overwrites its keys
	// regardless of their current state. The keys of a blind write are not prefetched.
	blind func(args [][]byte) bool
	// amplifies marks a command whose reply can be larger than the stored value, such as HMGET with a repeated field.
	amplifies bool
	// blocks says where a blocking command has its timeout: timeoutFirst, timeoutLast or blockOption. It is 0 for other
	// commands.
	blocks int

	// request is an optional fast path for a command on one string in database 0. It translates the command to a single
	// store request, which avoids a transaction. It returns false if the arguments do not allow that.
	//
	// When the store has responded, a read builds its reply with the handler in the field Do. A write uses the handler
	// in the field stored, whose boolean argument says whether the write's condition (such as NX) was met.
	request func(*Call, *store.Request) bool
	stored  func(*Call, bool)

	Subcommands []*Spec // nil unless the command only groups subcommands, as XGROUP does
	// Help holds the lines of the reply to the subcommand HELP. If it is nil, HELP lists the names of the subcommands.
	Help []string
}

// Groups returns the data commands, grouped by ACL category, such as "hash" or "list". The commands that belong to no
// single category are under the key "".
func Groups() map[string][]*Spec {
	return map[string][]*Spec{
		"string": stringCommands(), "bitmap": bitCommands(), "keyspace": keyCommands(), "hash": hashCommands(),
		"set": setCommands(), "sortedset": sortedSetCommands(), "list": listCommands(), "stream": streamCommands(),
		"hyperloglog": hyperLogLogCommands(), "": sortCommands(),
	}
}

// These are the common values of Spec.keys, each in the form {first key, last key, step}.
var (
	noKeys        = [3]int{}
	oneKey        = [3]int{1, 1, 1}
	twoKeys       = [3]int{1, 2, 1}
	allKeys       = [3]int{1, -1, 1}
	keyPairs      = [3]int{1, -1, 2} // alternating keys and values, as in MSET
	allButLast    = [3]int{1, -2, 1}
	subcommandKey = [3]int{2, 2, 1} // one key after a subcommand name, as in XGROUP CREATE
)

// keysOf returns the indexes of the arguments that are keys.
func (c *Spec) keysOf(args [][]byte) (indexes []int) {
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

// numKeysAt returns a Spec.moreKeys function for commands in which args[at] is a count of keys, and the keys follow
// the count.
func numKeysAt(at int) func(args [][]byte) []int {
	return func(args [][]byte) (indexes []int) {
		if at >= len(args) {
			return nil
		}
		n, _ := integer(args[at])
		for i := at + 1; i < len(args) && n > 0; i, n = i+1, n-1 {
			indexes = append(indexes, i)
		}
		return indexes
	}
}
