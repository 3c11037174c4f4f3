package resp

import (
	"maps"
	"slices"
)

// This file implements COMMAND and its subcommands, which describe the command table to clients.

// command executes COMMAND without arguments, which describes every command.
func (cc *clientConn) command([][]byte) staticReply {
	return cc.describe(slices.Sorted(maps.Keys(cc.s.table)))
}

// describe returns the COMMAND INFO reply for the named commands.
func (cc *clientConn) describe(names []string) staticReply {
	all := appendHeader(nil, '*', len(names))
	for _, name := range names {
		all = cc.appendCommand(all, cc.s.lookup([]byte(name)))
	}
	return staticReply(all)
}

var commandSubcommands = newSubcommands("command",
	&command{name: "count", arity: 2, run: func(n *clientConn, _ [][]byte) staticReply {
		return staticReply(appendHeader(nil, ':', len(n.s.table)))
	}},
	&command{name: "docs", arity: -2, run: func(n *clientConn, _ [][]byte) staticReply {
		return staticReply(n.appendMap(nil, 0))
	}},
	&command{name: "getkeys", arity: -4, run: (*clientConn).getKeys},
	&command{name: "list", arity: 2, run: func(n *clientConn, _ [][]byte) staticReply {
		all := appendHeader(nil, '*', len(n.s.table))
		for _, name := range slices.Sorted(maps.Keys(n.s.table)) {
			all = appendBulk(all, name)
		}
		return staticReply(all)
	}},
	&command{name: "info", arity: -2, run: func(n *clientConn, args [][]byte) staticReply {
		if len(args) == 2 {
			return n.command(nil)
		}
		var names []string
		for _, arg := range args[2:] {
			names = append(names, string(arg))
		}
		return n.describe(names)
	}})

// getKeys executes COMMAND GETKEYS, which returns the key arguments of a given command line.
func (cc *clientConn) getKeys(args [][]byte) staticReply {
	args = args[2:]
	c, refused := cc.s.find(args)
	switch {
	case c == nil:
		return "-ERR Invalid command specified\r\n"
	case refused != "":
		return "-ERR Invalid number of arguments specified for command\r\n"
	}
	indexes := c.keysOf(args)
	if len(indexes) == 0 {
		return "-ERR The command has no key arguments\r\n"
	}
	all := appendHeader(nil, '*', len(indexes))
	for _, i := range indexes {
		all = appendBulk(all, args[i])
	}
	return staticReply(all)
}

// appendCommand appends the first six fields of c's COMMAND INFO entry: name, arity, flags, first key, last key and key
// step. It appends a null if c is nil.
func (d dialect) appendCommand(dst []byte, c *command) []byte {
	if c == nil {
		return d.appendNull(dst)
	}
	dst = appendHeader(appendBulk(appendHeader(dst, '*', 6), c.name), ':', c.arity)
	if c.writes {
		dst = append(dst, "*1\r\n+write\r\n"...)
	} else {
		dst = append(dst, "*1\r\n+readonly\r\n"...)
	}
	for _, k := range c.keys {
		dst = appendHeader(dst, ':', k)
	}
	return dst
}
