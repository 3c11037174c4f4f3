package resp

import (
	"maps"
	"slices"
	"strings"

	"github.com/distcache/distcache/wire/resp/internal/command"
	"github.com/distcache/distcache/wire/resp/internal/glob"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// This file implements COMMAND and its subcommands, which describe the command table to clients.

// command executes COMMAND without arguments, which describes every command.
func (cc *clientConn) command([][]byte) reply.Static {
	return cc.describe(slices.Sorted(maps.Keys(cc.s.table)))
}

// describe returns the COMMAND INFO reply for the named commands.
func (cc *clientConn) describe(names []string) reply.Static {
	all := reply.AppendHeader(nil, '*', len(names))
	for _, name := range names {
		all = cc.appendCommand(all, cc.s.lookup([]byte(name)))
	}
	return reply.Static(all)
}

var commandSubcommands = newSubcommands("command",
	&tableRow{Name: "count", Arity: 2, reach: ownClient,
		run: func(n *clientConn, _ [][]byte) reply.Static {
			return reply.Static(reply.AppendHeader(nil, ':', len(n.s.table)))
		}},
	&tableRow{Name: "docs", Arity: -2, reach: ownClient,
		run: func(n *clientConn, _ [][]byte) reply.Static {
			return reply.Static(n.AppendMap(nil, 0))
		}},
	&tableRow{Name: "getkeys", Arity: -4, reach: ownClient, run: (*clientConn).getKeys},
	&tableRow{Name: "getkeysandflags", Arity: -4, reach: ownClient, run: (*clientConn).getKeys,
		scratch: func(_ *Server, args [][]byte) int { return keyFlagsCost * len(args) }},
	&tableRow{Name: "list", Arity: -2, reach: ownClient, run: (*clientConn).listCommands},
	&tableRow{Name: "info", Arity: -2, reach: ownClient,
		run: func(n *clientConn, args [][]byte) reply.Static {
			if len(args) == 2 {
				return n.command(nil)
			}
			var names []string
			for _, arg := range args[2:] {
				names = append(names, string(arg))
			}
			return n.describe(names)
		}})

// listCommands executes COMMAND LIST [FILTERBY MODULE name | ACLCAT category | PATTERN pattern].
func (cc *clientConn) listCommands(args [][]byte) reply.Static {
	keep := func(*tableRow) bool { return true }
	switch {
	case len(args) == 2:
	case len(args) != 5 || !command.ArgIs(args[2], "FILTERBY"):
		return reply.SyntaxError
	case command.ArgIs(args[3], "MODULE"):
		return emptyArray
	case len(args[4]) > 1024:
		return reply.CodedError(reply.CodeLimit, "a filter has up to 1024 bytes here")
	case command.ArgIs(args[3], "ACLCAT"):
		category := strings.ToLower(string(args[4]))
		keep = func(c *tableRow) bool { return c.inCategory(category) }
	case command.ArgIs(args[3], "PATTERN"):
		pattern := glob.NewMatcher(strings.ToLower(string(args[4])))
		keep = func(c *tableRow) bool { return pattern.Matches(c.Name) }
	default:
		return reply.SyntaxError
	}
	var names []string
	for _, c := range cc.s.table {
		for _, c := range slices.AppendSeq([]*tableRow{c}, maps.Values(c.subcommands)) {
			if keep(c) {
				names = append(names, c.Name)
			}
		}
	}
	slices.Sort(names)
	return arrayReply(names)
}

// getKeys executes COMMAND GETKEYS and GETKEYSANDFLAGS, which return the key arguments of a given command line.
func (cc *clientConn) getKeys(args [][]byte) reply.Static {
	withFlags := command.ArgIs(args[1], "GETKEYSANDFLAGS")
	args = args[2:]
	c, refused := cc.s.find(args)
	switch {
	case c == nil:
		return "-ERR Invalid command specified\r\n"
	case refused != "":
		return "-ERR Invalid number of arguments specified for command\r\n"
	}
	indexes := c.KeysOf(args)
	if len(indexes) == 0 {
		return "-ERR The command has no key arguments\r\n"
	}
	all := reply.AppendHeader(nil, '*', len(indexes))
	flags := keyFlags(c, args)
	set := byte('*')
	if cc.RESP3 {
		set = '~'
	}
	for n, i := range indexes {
		if !withFlags {
			all = reply.AppendBulk(all, args[i])
			continue
		}
		words := strings.Fields(flags[min(n, len(flags)-1)])
		all = reply.AppendHeader(reply.AppendBulk(reply.AppendHeader(all, '*', 2), args[i]), set, len(words))
		for _, word := range words {
			all = append(append(append(all, '+'), word...), "\r\n"...)
		}
	}
	return reply.Static(all)
}

// keyFlagsCost is the temporary memory, in bytes, that COMMAND GETKEYSANDFLAGS needs for the flags of one key.
const keyFlagsCost = 160

// commandsByKeyFlags lists every command that has keys, under the flags of Redis's key specifications. A comma
// separates the flags of the first key from those of the other keys. There are no default flags, so that
// TestEveryKeyHasFlags notices a missing command.
var commandsByKeyFlags = map[string]string{
	"RO": "exists hexists hlen hstrlen llen memory|usage object|encoding object|freq object|idletime object|refcount " +
		"scard sismember strlen touch type watch xlen zcard",
	"RO access": "bitcount bitfield_ro bitpos dc.flags dump eval_ro evalsha_ro expiretime fcall_ro get getbit " +
		"getrange hget hgetall hkeys hmget hrandfield hscan hvals lcs lindex lpos lrange mget pexpiretime pttl sdiff " +
		"sinter sintercard smembers smismember sort_ro srandmember sscan substr sunion ttl xinfo|consumers " +
		"xinfo|groups xinfo|stream xpending xrange xread xreadgroup xrevrange zcount zdiff zinter zintercard " +
		"zlexcount zmscore zrandmember zrange zrangebylex zrangebyscore zrank zrevrange zrevrangebylex " +
		"zrevrangebyscore zrevrank zscan zscore zunion",
	"RO access,OW update": "copy sort",
	"RM delete":           "del delifeq unlink",
	"OW insert":           "msetnx setnx",
	"OW update":           "dc.set mset msetex psetex restore restore-asking set setex",
	"OW update,RO access": "bitop sdiffstore sunionstore zdiffstore zinterstore zrangestore zunionstore",
	"RW access":           "pfcount",
	"RW insert": "append hsetnx linsert lpush lpushx pfadd rpush rpushx sadd xgroup|create " +
		"xgroup|createconsumer",
	"RW update": "expire expireat hmset hset lset persist pexpire pexpireat setrange xack xadd xclaim xgroup|setid " +
		"xsetid zadd",
	"RW delete": "hdel lrem ltrim srem xautoclaim xdel xgroup|delconsumer xgroup|destroy xtrim zrem zremrangebylex " +
		"zremrangebyrank zremrangebyscore",
	"RW access update": "bitfield decr decrby eval evalsha fcall getex getset hincrby hincrbyfloat incr incrby " +
		"incrbyfloat move setbit zincrby",
	"RW access delete": "blmpop blpop brpop bzmpop bzpopmax bzpopmin getdel hgetdel lmpop lpop rpop " +
		"spop zmpop zpopmax zpopmin",
	"RW update,RO access":        "sinterstore",
	"RW access insert,RO access": "pfmerge",
	"RW access delete,OW update": "rename",
	"RW access delete,OW insert": "renamenx",
	"RW access delete,RW insert": "blmove brpoplpush lmove rpoplpush smove",
}

// keyFlags returns the flags of Redis's key specifications for the keys of the command c with the arguments args. The
// last element applies to all remaining keys.
func keyFlags(c *tableRow, args [][]byte) []string {
	has := func(from int, word string) bool {
		return slices.ContainsFunc(args[from:], func(arg []byte) bool { return command.ArgIs(arg, word) })
	}
	switch {
	case c.Name == "set" && has(3, "GET"):
		return []string{"RW access update"}
	case c.Name == "bitfield" && !has(2, "SET") && !has(2, "INCRBY"):
		return []string{"RO access"}
	}
	for flags, names := range commandsByKeyFlags {
		if strings.Contains(" "+names+" ", " "+c.Name+" ") {
			return strings.Split(flags, ",")
		}
	}
	return []string{""}
}

// appendCommand appends the first six fields of c's COMMAND INFO entry: name, arity, flags, first key, last key and key
// step. It appends a null if c is nil.
func (cc *clientConn) appendCommand(dst []byte, c *tableRow) []byte {
	if c == nil {
		return cc.AppendNull(dst)
	}
	dst = reply.AppendHeader(reply.AppendBulk(reply.AppendHeader(dst, '*', 6), c.Name), ':', c.Arity)
	if c.inCategory("pubsub") {
		dst = append(dst, "*1\r\n+pubsub\r\n"...)
	} else if c.Writes {
		dst = append(dst, "*1\r\n+write\r\n"...)
	} else {
		dst = append(dst, "*1\r\n+readonly\r\n"...)
	}
	for _, k := range c.Keys {
		dst = reply.AppendHeader(dst, ':', k)
	}
	return dst
}
