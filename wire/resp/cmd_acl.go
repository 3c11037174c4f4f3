package resp

import (
	"maps"
	"slices"
	"strings"

	"github.com/distcache/distcache/wire/resp/internal/command"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// aclSubcommands holds the subcommands of ACL. Clients may create and delete users only if Config.AllowFlush is set.
// Users are kept in memory and are lost when the server exits.
var aclSubcommands = newSubcommands("acl",
	&tableRow{Spec: command.Spec{Name: "whoami", Arity: 2}, reach: ownClient,
		run: func(n *clientConn, _ [][]byte) reply.Static {
			return reply.Static(reply.AppendBulk(nil, n.user.name))
		}},
	&tableRow{Spec: command.Spec{Name: "users", Arity: 2, ACL: "admin dangerous"}, reach: serverWide,
		scratch: usersCost, run: func(n *clientConn, _ [][]byte) reply.Static {
			return arrayReply(n.s.users.names())
		}},
	&tableRow{Spec: command.Spec{Name: "list", Arity: 2, ACL: "admin dangerous"}, reach: serverWide, scratch: usersCost,
		run: func(n *clientConn, _ [][]byte) reply.Static {
			all := n.s.users.names()
			for i, name := range all {
				if r := n.s.users.permissionsOf(name); r != nil {
					all[i] = "user " + name + " " + strings.Join(r.rules(), " ")
				}
			}
			return arrayReply(all)
		}},
	&tableRow{Spec: command.Spec{Name: "getuser", Arity: 3, ACL: "admin dangerous"}, reach: serverWide,
		run: (*clientConn).getUser},
	&tableRow{Spec: command.Spec{Name: "setuser", Arity: -3, ACL: "admin dangerous"}, reach: serverWide,
		run: (*clientConn).setUser},
	&tableRow{Spec: command.Spec{Name: "deluser", Arity: -3, ACL: "admin dangerous"}, reach: serverWide,
		run: (*clientConn).delUser},
	&tableRow{Spec: command.Spec{Name: "cat", Arity: -2}, reach: ownClient, run: (*clientConn).categories},
	helpSubcommand("ACL",
		"CAT [<category>]",
		"    List all commands that belong to <category>, or all command categories",
		"    when no category is specified.",
		"DELUSER <username> [<username> ...]",
		"    Delete a list of users.",
		"GETUSER <username>",
		"    Get the user's details.",
		"LIST",
		"    Show users details in config file format.",
		"SETUSER <username> <attribute> [<attribute> ...]",
		"    Create or modify a user with the specified attributes.",
		"USERS",
		"    List all the registered usernames.",
		"WHOAMI",
		"    Return the current connection username."))

// usersCost returns the bytes of scratch memory that ACL USERS and ACL LIST need to list all users.
func usersCost(s *Server, _ [][]byte) int { return 4 * maxRules * len(s.users.names()) }

// arrayReply encodes the strings as a RESP array of bulk strings.
func arrayReply(all []string) reply.Static {
	out := reply.AppendHeader(nil, '*', len(all))
	for _, s := range all {
		out = reply.AppendBulk(out, s)
	}
	return reply.Static(out)
}

// getUser executes ACL GETUSER username.
func (cc *clientConn) getUser(args [][]byte) reply.Static {
	r := cc.s.users.permissionsOf(string(args[2]))
	if r == nil {
		return reply.Static(cc.AppendNull(nil))
	}
	flags := r.rules()[:1]
	if r.noPassword {
		flags = append(flags, "nopass")
	}
	set := byte('*')
	if cc.RESP3 {
		set = '~'
	}
	out := reply.AppendHeader(reply.AppendBulk(cc.AppendMap(nil, 6), "flags"), set, len(flags))
	for _, f := range flags {
		out = reply.AppendBulk(out, f)
	}
	out = append(reply.AppendBulk(out, "passwords"), arrayReply(r.passwords)...)
	field := func(name string, all []string) {
		out = reply.AppendBulk(reply.AppendBulk(out, name), strings.Join(all, " "))
	}
	field("commands", r.commands)
	field("keys", prefixed("~", r.keys))
	field("channels", prefixed("&", r.channels))
	return reply.Static(reply.AppendHeader(reply.AppendBulk(out, "selectors"), '*', 0))
}

const userReadOnly = reply.Static("-FORBIDDEN this server does not let clients change this user\r\n")

// setUser executes ACL SETUSER username [rule ...].
func (cc *clientConn) setUser(args [][]byte) reply.Static {
	name := string(args[2])
	if !cc.s.cfg.AllowFlush || name == defaultUser {
		return userReadOnly
	}
	if strings.ContainsAny(name, " \t\n\v\f\r\x00") {
		return reply.Error("Usernames can't contain spaces or null characters")
	}
	rules := make([]string, len(args)-3)
	for i, arg := range args[3:] {
		rules[i] = string(arg)
	}
	if rule, err := cc.s.users.set(name, rules, cc.s.table); err != nil {
		code := "ERR"
		if err == errACLLimit {
			code = reply.CodeLimit
		}
		return reply.CodedError(code, "Error in ACL SETUSER modifier '"+rule+"': "+err.Error())
	}
	cc.s.revokeSubscriptions()
	return reply.OK
}

// delUser executes ACL DELUSER username [username ...]. As in Redis, it closes the users' connections.
func (cc *clientConn) delUser(args [][]byte) reply.Static {
	if slices.ContainsFunc(args[2:], func(arg []byte) bool { return string(arg) == defaultUser }) {
		return reply.Error("The 'default' user cannot be removed")
	}
	if !cc.s.cfg.AllowFlush {
		return userReadOnly
	}
	gone := 0
	for _, arg := range args[2:] {
		if cc.s.users.remove(string(arg)) {
			gone++
		}
	}
	for _, c := range cc.s.clients.all() {
		var u *user
		cc.s.clients.withLock(func() { u = c.user })
		if u.perms.Load() == nil {
			cc.kill(c)
		}
	}
	return reply.Static(reply.AppendHeader(nil, ':', gone))
}

// categories executes ACL CAT [category].
func (cc *clientConn) categories(args [][]byte) reply.Static {
	all, some := make(map[string]struct{}), make(map[string]struct{})
	if len(args) > 3 {
		return reply.BadSubcommand(args)
	}
	wanted := strings.ToLower(string(args[len(args)-1]))
	for _, c := range cc.s.table {
		for _, p := range append(slices.Collect(maps.Values(c.subcommands)), c) {
			for _, category := range p.categories {
				all[category] = struct{}{}
			}
			if len(args) > 2 && p.inCategory(wanted) {
				some[p.Name] = struct{}{}
			}
		}
	}
	delete(all, "")
	switch {
	case len(args) == 2:
		some = all
	case len(some) == 0:
		return reply.Error("Unknown category '" + string(args[2]) + "'")
	}
	return arrayReply(slices.Sorted(maps.Keys(some)))
}
