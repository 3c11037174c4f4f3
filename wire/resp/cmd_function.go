package resp

import (
	"slices"
	"strings"
	"sync/atomic"

	"github.com/distcache/distcache/internal/core/collection"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/script"
)

// maxLibraries limits the total source size of all function libraries, in bytes. The limit is small because every FCALL
// reads all of them.
const maxLibraries = 256 << 10

// functions holds all libraries that clients have loaded with FUNCTION LOAD, in compiled form. The field version
// identifies the stored source code from which they were compiled.
type functions struct {
	version   uint64
	libraries []*script.Library // sorted by name
	byName    map[string]*script.Function
}

// A functionCache holds the most recently used version of the compiled function libraries.
type functionCache struct{ last atomic.Pointer[functions] }

func newFunctions(version uint64, libraries []*script.Library) *functions {
	all := &functions{version: version, libraries: libraries, byName: make(map[string]*script.Function)}
	for _, l := range libraries {
		for _, f := range l.Functions {
			all.byName[strings.ToLower(f.Name)] = f
		}
	}
	return all
}

// find returns the index of the named library, or the index at which to insert it if it does not exist.
func (f *functions) find(name string) (i int, found bool) {
	return slices.BinarySearchFunc(f.libraries, name, func(l *script.Library, name string) int {
		return strings.Compare(l.Name, name)
	})
}

// functions returns the current function libraries. It reads their source from the store, and compiles only the
// libraries that are not cached.
func (c *call) functions() (*functions, error) {
	r, err := c.tx.Get(functionsName)
	if err != nil {
		return nil, err
	}
	if r == nil {
		return newFunctions(0, nil), nil
	}
	cache := &c.s.scripts.functions.last
	last := cache.Load()
	if last == nil {
		last = newFunctions(0, nil)
	}
	if last.version == r.Version {
		return last, nil
	}
	texts, err := collection.Open(r.Type, r.Value)
	if err != nil {
		return nil, corruptValue
	}
	var libraries []*script.Library
	for _, e := range texts.All() {
		text := string(e.Value)
		if i := slices.IndexFunc(last.libraries, func(l *script.Library) bool { return l.Text == text }); i >= 0 {
			libraries = append(libraries, last.libraries[i])
			continue
		}
		l, err := c.compile(text)
		if err != nil {
			return nil, err
		}
		libraries = append(libraries, l)
	}
	all := newFunctions(r.Version, libraries)
	cache.Store(all)
	return all, nil
}

func (c *call) compile(text string) (*script.Library, error) {
	l, err := script.NewLibrary(text)
	if err == nil {
		err = c.compileLibrary(l)
	}
	if err != nil {
		return nil, scriptError(err, "")
	}
	return l, nil
}

// compileLibrary compiles l and charges the memory to the command. Loading a library compiles its source twice and runs
// it once.
func (c *call) compileLibrary(l *script.Library) error {
	defer c.releaseScratch(c.scratch)
	if c.reserve(2*compileCost(len(l.Text))) != nil {
		return script.ErrMemory
	}
	return c.s.scripts.Compile(c.tx.Context(), l, func(n int) error {
		if c.reserve(n) != nil {
			return script.ErrMemory
		}
		return nil
	})
}

// storeFunctions replaces all stored function libraries with libraries.
func (c *call) storeFunctions(libraries []*script.Library) error {
	if len(libraries) == 0 {
		return c.tx.Put(functionsName, nil)
	}
	texts := make([]collection.Element, len(libraries))
	for i, l := range libraries {
		texts[i] = collection.Element{Key: []byte(l.Name), Value: []byte(l.Text)}
	}
	value := collection.Make(wire.TypeHash, texts)
	if len(value) > maxLibraries {
		return codedError(codeLimit, "all libraries together have up to 262144 bytes here")
	}
	return c.tx.Put(functionsName, &wire.Record{Type: wire.TypeHash, Value: value})
}

// fcall executes FCALL and FCALL_RO, whose arguments are "function numkeys [key ...] [arg ...]".
func (c *call) fcall() error {
	all, err := c.functions()
	if err != nil {
		return err
	}
	f := all.byName[strings.ToLower(string(c.args[1]))]
	if f == nil {
		return errorReply("Function not found")
	}
	keys, err := c.keyCount(errorReply("Bad number of keys provided"))
	if err != nil {
		return err
	}
	return c.runScript(f.Name, f.Flags, keys, func(sc *script.Call) ([]byte, error) {
		sc.Function = f.Name
		return c.s.scripts.CallFunction(c.tx.Context(), f, sc, c.out)
	})
}

// functionSubcommands holds the subcommands of FUNCTION.
var functionSubcommands = newSubcommands("function",
	&tableRow{Spec: Spec{name: "load", arity: -3, writes: true}, do: (*call).functionLoad},
	&tableRow{Spec: Spec{name: "delete", arity: 3, writes: true}, do: (*call).functionDelete},
	&tableRow{Spec: Spec{name: "flush", arity: -2, writes: true}, do: func(c *call) error {
		switch {
		case len(c.args) > 3:
			return badSubcommand(c.args)
		case !validFlushArgs(c.args):
			return errorReply("FUNCTION FLUSH only supports SYNC|ASYNC option")
		}
		c.ok()
		return c.tx.Put(functionsName, nil)
	}},
	&tableRow{Spec: Spec{name: "list", arity: -2}, do: (*call).functionList},
	&tableRow{Spec: Spec{name: "stats", arity: 2}, do: (*call).functionStats},
	&tableRow{Spec: Spec{name: "kill", arity: 2},
		run: func(n *clientConn, _ [][]byte) staticReply { return n.s.kill(true) }},
	&tableRow{Spec: Spec{name: "dump", arity: 2}, run: noDump},
	&tableRow{Spec: Spec{name: "restore", arity: -3, acl: "write"}, run: noDump},
	helpSubcommand("FUNCTION",
		"LOAD [REPLACE] <FUNCTION CODE>",
		"    Create a new library with the given library name and code.",
		"DELETE <LIBRARY NAME>",
		"    Delete the given library.",
		"LIST [LIBRARYNAME PATTERN] [WITHCODE]",
		"    Return general information on all the libraries.",
		"STATS",
		"    Return information about the current function running.",
		"KILL",
		"    Kill the current running function.",
		"FLUSH [ASYNC|SYNC]",
		"    Delete all the libraries."))

// noDump rejects FUNCTION DUMP and FUNCTION RESTORE, because their Redis-specific payload format is not implemented.
func noDump(*clientConn, [][]byte) staticReply {
	return codedError(codeUnsupported,
		"there is no FUNCTION DUMP and RESTORE here: use FUNCTION LIST WITHCODE and FUNCTION LOAD")
}

// functionLoad executes FUNCTION LOAD [REPLACE] code.
func (c *call) functionLoad() error {
	options, text := c.args[2:len(c.args)-1], c.args[len(c.args)-1]
	for _, option := range options {
		if !is(option, "REPLACE") {
			return errorReply("Unknown option given: " + string(option))
		}
	}
	if c.s.isFull() {
		return outOfMemory
	}
	all, err := c.functions()
	if err != nil {
		return err
	}
	l, err := script.NewLibrary(string(text))
	if err != nil {
		return scriptError(err, "")
	}
	i, found := all.find(l.Name)
	if found && len(options) == 0 {
		return errorReply("Library '" + l.Name + "' already exists")
	}
	if found && all.libraries[i].Text == l.Text {
		c.text(l.Name)
		return nil
	}
	if err := c.compileLibrary(l); err != nil {
		return scriptError(err, "")
	}
	libraries := slices.Clone(all.libraries)
	if found {
		libraries[i] = l
	} else {
		libraries = slices.Insert(libraries, i, l)
	}
	for _, f := range l.Functions {
		if other := all.byName[strings.ToLower(f.Name)]; other != nil && other.Library().Name != l.Name {
			return errorReply("Function " + f.Name + " already exists")
		}
	}
	c.text(l.Name)
	return c.storeFunctions(libraries)
}

// functionDelete executes FUNCTION DELETE library.
func (c *call) functionDelete() error {
	all, err := c.functions()
	if err != nil {
		return err
	}
	i, found := all.find(string(c.args[2]))
	if !found {
		return errorReply("Library not found")
	}
	c.ok()
	return c.storeFunctions(slices.Delete(slices.Clone(all.libraries), i, i+1))
}

// functionList executes FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE].
func (c *call) functionList() error {
	var pattern []byte
	withCode := false
	for i := 2; i < len(c.args); i++ {
		switch {
		case !withCode && is(c.args[i], "WITHCODE"):
			withCode = true
		case pattern == nil && is(c.args[i], "LIBRARYNAME"):
			if i++; i == len(c.args) {
				return errorReply("library name argument was not given")
			}
			pattern = c.args[i]
		default:
			return errorReply("Unknown argument " + string(c.args[i]))
		}
	}
	all, err := c.functions()
	if err != nil {
		return err
	}
	libraries := all.libraries
	if pattern != nil {
		m := newMatcher(strings.ToLower(string(pattern)))
		libraries = slices.DeleteFunc(slices.Clone(libraries), func(l *script.Library) bool {
			return !m.matches(strings.ToLower(l.Name))
		})
		if m.GaveUp() {
			return slowPattern
		}
	}
	c.array(len(libraries))
	for _, l := range libraries {
		if withCode {
			c.mapHeader(4)
		} else {
			c.mapHeader(3)
		}
		c.text("library_name")
		c.text(l.Name)
		c.text("engine")
		c.text("LUA")
		c.text("functions")
		c.array(len(l.Functions))
		for _, f := range l.Functions {
			c.function(f)
		}
		if withCode {
			c.text("library_code")
			c.text(l.Text)
		}
	}
	return nil
}

// function appends the name, description and flags of f to a FUNCTION LIST reply.
func (c *call) function(f *script.Function) {
	c.mapHeader(3)
	c.text("name")
	c.text(f.Name)
	c.text("description")
	if f.Description == nil {
		c.null()
	} else {
		c.text(*f.Description)
	}
	c.text("flags")
	flags := f.Flags.Names()
	c.setHeader(len(flags))
	for _, flag := range flags {
		c.status(flag)
	}
}

// functionStats executes FUNCTION STATS.
func (c *call) functionStats() error {
	all, err := c.functions()
	if err != nil {
		return err
	}
	c.mapHeader(2)
	c.text("running_script")
	if name, args, took := c.s.scripts.Running(); name == "" {
		c.null()
	} else {
		c.mapHeader(3)
		c.text("name")
		c.text(name)
		c.text("command")
		c.array(len(args))
		for _, arg := range args {
			c.text(arg)
		}
		c.text("duration_ms")
		c.number(took.Milliseconds())
	}
	c.text("engines")
	c.mapHeader(1)
	c.text("LUA")
	c.mapHeader(2)
	c.text("libraries_count")
	c.number(int64(len(all.libraries)))
	c.text("functions_count")
	c.number(int64(len(all.byName)))
	return nil
}
