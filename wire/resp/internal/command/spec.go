package command

import "github.com/distcache/distcache/wire/store"

// Revision numbers the set of data commands and options. Raise it when the set grows. The leader then declines a
// forwarded command that may need more than it knows, instead of replying with a syntax error.
// See wire/resp/forward.go.
const Revision = 1

// A Spec describes a Redis command or subcommand. The server uses it to check the number of arguments, to prefetch the
// keys, and to reply to COMMAND.
type Spec struct {
	Name  string // Name is in lower case. The server renames a subcommand to the form "xgroup|create".
	Arity int    // Arity is the number of arguments, including the command name. A negative value -n means at least n.
	// Keys locates the key arguments: the index of the first key, the index of the last key (negative values count from
	// the end), and the step between keys.
	Keys [3]int
	// MoreKeys, if not nil, returns the indexes in args of keys whose position is not fixed, such as the keys that
	// follow a numkeys argument.
	MoreKeys func(args [][]byte) []int

	Do func(*Call) error // the handler

	Writes bool // whether the command may modify the store
	Frees  bool // whether the write is allowed even when maxmemory is exceeded

	// ACL lists extra ACL categories of the command, separated by spaces. Categories that follow from the command's
	// data type or other fields, such as "hash" and "blocking", are added automatically.
	ACL string

	// LaterOption is the option, if any, that the command has gained since [Revision] 0.
	LaterOption string

	MetaOnly       bool // whether the command needs only the metadata of its keys, not the values
	UndeclaredKeys bool // whether the command reads keys that its arguments do not name, as SORT does
	// Splittable marks a command, such as DEL, that handles each key independently and replies with a total. It can be
	// executed in chunks.
	Splittable bool
	// Blind, if not nil, reports whether the command is a blind write with these arguments: it overwrites its keys
	// regardless of their current state. The keys of a blind write are not prefetched.
	Blind func(args [][]byte) bool
	// Amplifies marks a command whose reply can be larger than the stored value, such as HMGET with a repeated field.
	Amplifies bool
	// Blocks says where a blocking command has its timeout: TimeoutFirst, TimeoutLast or BlockOption. It is 0 for other
	// commands.
	Blocks int

	// Request is an optional fast path for a command on one string in database 0. It translates the command to a single
	// store request, which avoids a transaction. It returns false if the arguments do not allow that.
	//
	// When the store has responded, a read builds its reply with the handler in the field Do. A write uses the handler
	// in the field Stored, whose boolean argument says whether the write's condition (such as NX) was met.
	Request func(*Call, *store.Request) bool
	Stored  func(*Call, bool)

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

// These are the common values of Spec.Keys, each in the form {first key, last key, step}.
var (
	NoKeys        = [3]int{}
	OneKey        = [3]int{1, 1, 1}
	TwoKeys       = [3]int{1, 2, 1}
	AllKeys       = [3]int{1, -1, 1}
	KeyPairs      = [3]int{1, -1, 2} // alternating keys and values, as in MSET
	AllButLast    = [3]int{1, -2, 1}
	SubcommandKey = [3]int{2, 2, 1} // one key after a subcommand name, as in XGROUP CREATE
)

// KeysOf returns the indexes of the arguments that are keys.
func (c *Spec) KeysOf(args [][]byte) (indexes []int) {
	last := c.Keys[1]
	if last < 0 {
		last += len(args)
	}
	if last > c.Keys[0] {
		indexes = make([]int, 0, len(args))
	}
	for i := c.Keys[0]; i > 0 && i <= last && i < len(args); i += c.Keys[2] {
		indexes = append(indexes, i)
	}
	if c.MoreKeys != nil {
		indexes = append(indexes, c.MoreKeys(args)...)
	}
	return indexes
}

// NumKeysAt returns a Spec.MoreKeys function for commands in which args[at] is a count of keys, and the keys follow
// the count.
func NumKeysAt(at int) func(args [][]byte) []int {
	return func(args [][]byte) (indexes []int) {
		if at >= len(args) {
			return nil
		}
		n, _ := ParseInt(args[at])
		for i := at + 1; i < len(args) && n > 0; i, n = i+1, n-1 {
			indexes = append(indexes, i)
		}
		return indexes
	}
}
