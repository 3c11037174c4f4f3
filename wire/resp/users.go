package resp

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// A user is somebody as whom clients log in, with rights. As in Redis, each server has its own users.
type user struct {
	name  string
	perms atomic.Pointer[permissions] // nil: the user is gone
}

// rights are what a user may do. They never change: a user gets others.
type permissions struct {
	unrestricted        bool // whatever there is
	enabled, noPassword bool
	passwords           []string // their SHA-256 in hex
	commands            []string // rules such as +get and -@dangerous, of which the last one counts that is about a command
	keys, channels      []string // patterns
}

// everything are the rights of the user default.
var allPermissions = permissions{unrestricted: true, enabled: true, commands: []string{"+@all"}, keys: []string{"*"}, channels: []string{"*"}}

// nothing are the rights of a new user.
var noPermissions = permissions{commands: []string{"-@all"}}

// users are those of a server, by name.
type users struct {
	defaultUser *user // default
	mu          sync.Mutex
	byName      map[string]*user
}

const (
	defaultUser = "default"
	maxUsers    = 1000
	maxRules    = 4 << 10 // bytes of a user's rights
)

func newUsers(password string) *users {
	r := allPermissions
	if r.noPassword = password == ""; !r.noPassword {
		r.passwords = []string{hashPassword(password)}
	}
	u := &user{name: defaultUser}
	u.perms.Store(&r)
	return &users{defaultUser: u, byName: map[string]*user{defaultUser: u}}
}

func hashPassword(password string) string {
	sum := sha256.Sum256([]byte(password))
	return hex.EncodeToString(sum[:])
}

// permissionsOf are those of the user with a name, nil if there is none.
func (us *users) permissionsOf(name string) *permissions {
	us.mu.Lock()
	defer us.mu.Unlock()
	if u := us.byName[name]; u != nil {
		return u.perms.Load()
	}
	return nil
}

func (us *users) names() []string {
	us.mu.Lock()
	defer us.mu.Unlock()
	return slices.Sorted(maps.Keys(us.byName))
}

// set makes or changes a user, by all rules or by none. With an error it returns the wrong rule.
func (us *users) set(name string, rules []string, table map[string]*command) (wrong string, err error) {
	us.mu.Lock()
	defer us.mu.Unlock()
	u, r := us.byName[name], noPermissions
	if u != nil {
		r = *u.perms.Load()
	}
	tooMany := func(rules []string) bool { return len(strings.Join(rules, " "))+len(name) > maxRules }
	if tooMany(rules) || u == nil && len(us.byName) >= maxUsers { // before time is spent on them
		return name, errACLLimit
	}
	for _, rule := range rules {
		if r, err = r.applyRule(rule, table); err != nil {
			return rule, err
		}
	}
	if tooMany(r.rules()) {
		return name, errACLLimit
	}
	if u == nil {
		u = &user{name: name}
		us.byName[name] = u
	}
	r.unrestricted = r.commands[0] == "+@all" && len(r.commands) == 1 && slices.Contains(r.keys, "*")
	u.perms.Store(&r)
	return "", nil
}

func (us *users) remove(name string) (was bool) {
	us.mu.Lock()
	defer us.mu.Unlock()
	u := us.byName[name]
	if u != nil {
		u.perms.Store(nil)
		delete(us.byName, name)
	}
	return u != nil
}

// login finds the user with a password, nil if it is a wrong one.
func (us *users) login(name, password string) *user {
	us.mu.Lock()
	defer us.mu.Unlock()
	u, sum := us.byName[name], hashPassword(password)
	if u == nil || !u.perms.Load().enabled {
		return nil
	}
	r := u.perms.Load()
	known := r.noPassword
	for _, p := range r.passwords {
		known = subtle.ConstantTimeCompare([]byte(p), []byte(sum)) == 1 || known
	}
	if !known {
		return nil
	}
	return u
}

// covers tells whether a rule is about a command, or about the one that it is a part of.
func covers(rule string, c *command) bool {
	name := rule[1:]
	if category, is := strings.CutPrefix(name, "@"); is {
		return c.inCategory(category)
	}
	rest, is := strings.CutPrefix(c.name, name)
	return is && (rest == "" || rest[0] == '|')
}

// mayRun tells whether a user may give a command, whatever its keys.
func (perm *permissions) mayRun(c *command) bool {
	if perm.unrestricted {
		return true
	}
	for _, rule := range slices.Backward(perm.commands) {
		if covers(rule, c) {
			return c.allowedBeforeAuth || rule[0] == '+'
		}
	}
	return false // the first rule is about all commands
}

// mayUse tells whether a user may use the keys of a command.
func (perm *permissions) mayUse(c *command, args [][]byte) bool {
	if perm.unrestricted || slices.Contains(perm.keys, "*") {
		return true
	}
	for _, i := range c.keysOf(args) {
		key := string(args[i])
		if !slices.ContainsFunc(perm.keys, func(pattern string) bool { return matches(pattern, key) }) {
			return false
		}
	}
	return !c.undeclaredKeys // it finds other keys by itself
}

// forbid refuses what a user may not do.
func (perm *permissions) check(c *command, args [][]byte) staticReply {
	switch {
	case !perm.mayRun(c):
		return codedError("NOPERM", "this user has no permissions to run the '"+c.name+"' command")
	case !perm.mayUse(c, args):
		return codedError("NOPERM", "this user has no permissions to access one of the keys used as arguments")
	}
	return ""
}

// forbid refuses what the user may not do any more that was allowed when the client asked for it.
func (u *user) check(c *command, args [][]byte) staticReply {
	if r := u.perms.Load(); r != nil {
		return r.check(c, args)
	}
	return noAuth // the user is gone meanwhile
}

// What is wrong with a rule, in Redis' words where Redis has any.
const (
	errACLLimit      = staticReply("there are up to 1000 users here, with 4 KiB of rules each")
	errRule          = staticReply("Syntax error")
	errAfterWildcard = staticReply("Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any " +
		"effect. Try 'resetkeys' to start with an empty list of patterns")
	errCommand      = staticReply("Unknown command or category name in ACL")
	errPasswordHash = staticReply("The password hash must be exactly 64 characters and contain only lowercase hexadecimal " +
		"characters")
	errPassword = staticReply("The password you are trying to remove from the user does not exist")
)

// with has the rights that a rule of ACL SETUSER leaves.
func (perm permissions) applyRule(rule string, table map[string]*command) (permissions, error) {
	if rule == "" {
		return perm, errRule
	}
	lower := strings.ToLower(rule)
	if same := synonyms[lower]; same != "" {
		rule, lower = same, same
	}
	rest := rule[1:]
	var err error
	switch rule[0] {
	case '~':
		err = addPattern(&perm.keys, rest)
		return perm, err
	case '&':
		err = addPattern(&perm.channels, rest)
		return perm, err
	case '>', '<', '#', '!':
		err = perm.changePassword(rule[0], rest)
		return perm, err
	case '+', '-':
		err = perm.allow(lower, table)
		return perm, err
	}
	switch lower {
	case "on", "off":
		perm.enabled = lower == "on"
	case "nopass", "resetpass":
		perm.noPassword, perm.passwords = lower == "nopass", nil
	case "resetkeys":
		perm.keys = nil
	case "resetchannels":
		perm.channels = nil
	case "reset":
		perm = noPermissions
	default:
		return perm, errRule
	}
	return perm, nil
}

var synonyms = map[string]string{"allkeys": "~*", "allchannels": "&*", "allcommands": "+@all", "nocommands": "-@all"}

// without has all but one, in memory of its own.
func without(all []string, one string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return s == one })
}

// changePassword adds a password (>), or the sum of one as ACL LIST tells it (#), or takes one away (< and !).
func (perm *permissions) changePassword(how byte, password string) error {
	sum := password
	if how == '>' || how == '<' {
		sum = hashPassword(password)
	} else if b, err := hex.DecodeString(sum); err != nil || len(b) != sha256.Size || strings.ToLower(sum) != sum {
		return errPasswordHash
	}
	others := without(perm.passwords, sum)
	switch {
	case how == '>' || how == '#':
		perm.passwords, perm.noPassword = append(others, sum), false
	case len(others) == len(perm.passwords):
		return errPassword
	default:
		perm.passwords = others
	}
	return nil
}

func addPattern(to *[]string, pattern string) error {
	switch {
	case pattern == "*":
		*to = []string{pattern}
	case slices.Contains(*to, "*"):
		return errAfterWildcard
	default:
		*to = append(without(*to, pattern), pattern)
	}
	return nil
}

// allow adds a rule for commands, in lower case.
func (perm *permissions) allow(rule string, table map[string]*command) error {
	known := false
	for _, c := range table {
		known = known || covers(rule, c)
		for _, p := range c.subcommands {
			known = known || covers(rule, p)
		}
	}
	switch {
	case !known:
		return errCommand
	case rule[1:] == "@all":
		perm.commands = []string{rule}
	default:
		perm.commands = append(without(without(perm.commands, "+"+rule[1:]), "-"+rule[1:]), rule)
	}
	return nil
}

// rules are those that give a user these rights, as ACL LIST tells them.
func (perm *permissions) rules() []string {
	all := []string{"off"}
	if perm.enabled {
		all[0] = "on"
	}
	if perm.noPassword {
		all = append(all, "nopass")
	}
	all = append(all, prefixed("#", perm.passwords)...)
	all = append(all, prefixed("~", perm.keys)...)
	if !slices.Contains(perm.channels, "*") {
		all = append(all, "resetchannels")
	}
	return append(append(all, prefixed("&", perm.channels)...), perm.commands...)
}

func prefixed(prefix string, all []string) []string {
	some := make([]string, len(all))
	for i, s := range all {
		some[i] = prefix + s
	}
	return some
}
