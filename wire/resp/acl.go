package resp

import (
	"maps"
	"slices"
	"strings"
)

// aclParts are those of ACL. Who may delete all records may also make users, for as long as the server runs.
var aclParts = partsOf("acl",
	&command{name: "whoami", arity: 2, run: func(n *session, _ [][]byte) words {
		return words(appendBulk(nil, n.user.name))
	}},
	&command{name: "users", arity: 2, in: "admin dangerous", scratch: usersCost,
		run: func(n *session, _ [][]byte) words {
			return texts(n.s.users.names())
		}},
	&command{name: "list", arity: 2, in: "admin dangerous", scratch: usersCost,
		run: func(n *session, _ [][]byte) words {
			all := n.s.users.names()
			for i, name := range all {
				if r := n.s.users.rightsOf(name); r != nil {
					all[i] = "user " + name + " " + strings.Join(r.rules(), " ")
				}
			}
			return texts(all)
		}},
	&command{name: "getuser", arity: 3, in: "admin dangerous", run: (*session).getUser},
	&command{name: "setuser", arity: -3, in: "admin dangerous", run: (*session).setUser},
	&command{name: "deluser", arity: -3, in: "admin dangerous", run: (*session).delUser},
	&command{name: "cat", arity: -2, run: (*session).categories},
	help("ACL",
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

// usersCost is command.scratch for a list of all users.
func usersCost(s *Server, _ [][]byte) int { return 4 * maxRules * len(s.users.names()) }

// texts is a list.
func texts(all []string) words {
	out := appendHead(nil, '*', len(all))
	for _, s := range all {
		out = appendBulk(out, s)
	}
	return words(out)
}

// getUser carries out ACL GETUSER.
func (n *session) getUser(args [][]byte) words {
	r := n.s.users.rightsOf(string(args[2]))
	if r == nil {
		return words(n.appendNull(nil))
	}
	flags := r.rules()[:1]
	if r.noPassword {
		flags = append(flags, "nopass")
	}
	set := byte('*')
	if n.three {
		set = '~'
	}
	out := appendHead(appendBulk(n.appendMap(nil, 6), "flags"), set, len(flags))
	for _, f := range flags {
		out = appendBulk(out, f)
	}
	out = append(appendBulk(out, "passwords"), texts(r.passwords)...)
	field := func(name string, all []string) { out = appendBulk(appendBulk(out, name), strings.Join(all, " ")) }
	field("commands", r.commands)
	field("keys", prefixed("~", r.keys))
	field("channels", prefixed("&", r.channels))
	return words(appendHead(appendBulk(out, "selectors"), '*', 0))
}

const notMyUser = words("-ERR this server does not let clients change this user\r\n")

// setUser carries out ACL SETUSER USER [RULE]...
func (n *session) setUser(args [][]byte) words {
	name := string(args[2])
	if !n.s.cfg.AllowFlush || name == defaultUser {
		return notMyUser
	}
	if strings.ContainsAny(name, " \t\n\v\f\r\x00") {
		return refusal("Usernames can't contain spaces or null characters")
	}
	rules := make([]string, len(args)-3)
	for i, arg := range args[3:] {
		rules[i] = string(arg)
	}
	if rule, err := n.s.users.set(name, rules, n.s.table); err != nil {
		return refusal("Error in ACL SETUSER modifier '" + rule + "': " + err.Error())
	}
	return ok
}

// delUser carries out ACL DELUSER USER...
func (n *session) delUser(args [][]byte) words {
	if slices.ContainsFunc(args[2:], func(arg []byte) bool { return string(arg) == defaultUser }) {
		return refusal("The 'default' user cannot be removed")
	}
	if !n.s.cfg.AllowFlush {
		return notMyUser
	}
	gone := 0
	for _, arg := range args[2:] {
		if n.s.users.remove(string(arg)) {
			gone++
		}
	}
	return words(appendHead(nil, ':', gone))
}

// categories carries out ACL CAT [CATEGORY].
func (n *session) categories(args [][]byte) words {
	all, some := make(map[string]struct{}), make(map[string]struct{})
	if len(args) > 3 {
		return badPart(args)
	}
	wanted := strings.ToLower(string(args[len(args)-1]))
	for _, c := range n.s.table {
		for _, p := range append(slices.Collect(maps.Values(c.parts)), c) {
			for _, category := range p.categories {
				all[category] = struct{}{}
			}
			if len(args) > 2 && p.isIn(wanted) {
				some[p.name] = struct{}{}
			}
		}
	}
	delete(all, "")
	switch {
	case len(args) == 2:
		some = all
	case len(some) == 0:
		return refusal("Unknown category '" + string(args[2]) + "'")
	}
	return texts(slices.Sorted(maps.Keys(some)))
}
