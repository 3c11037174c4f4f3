package resp

import (
	"errors"
	"slices"
	"strings"

	"github.com/distcache/distcache/wire/resp/internal/script"
)

// A refusal is an error reply that Redis would not give to the same command, such as the reply to a command that
// exceeds one of this server's limits. Applications do not expect refusals, so refusals must be hard to overlook:
//
//  1. A refusal never has the error code ERR. php-redis returns false for ERR, which frameworks such as Laravel ignore,
//     but it throws an exception for the codes below.
//  2. No code below starts with a code that client libraries retry or treat specially, such as BUSY, LOADING, TRYAGAIN
//     or READONLY. A retry could apply a write twice.
//  3. Every refusal is counted, and logged at a limited rate. The log message has only the code and the command's name,
//     because the text of an error reply can contain keys and values.

// These are the error codes of refusals.
const (
	codeLimit       = "LIMIT"
	codeOverloaded  = "OVERLOADED"
	codeForbidden   = "FORBIDDEN"
	codeUnavailable = "UNAVAILABLE"
	codeInDoubt     = "INDOUBT"
	codeUnsupported = "UNSUPPORTED"
	codeDamaged     = "DAMAGED"
	codeNotYet      = "NOTYET"
)

// refusalReasons maps the error code of each kind of refusal to the explanation that is logged with it.
var refusalReasons = map[string]string{
	codeLimit:       "the command exceeds a limit on size, memory or time",
	codeOverloaded:  "other clients are using the memory or the slots that the command needs",
	codeForbidden:   "the server's settings forbid the command; flushing needs -allow-flush",
	codeUnavailable: "the store did not respond, and the command had no effect",
	codeInDoubt:     "the store did not respond to a write, which may still take effect",
	codeUnsupported: "this Redis feature is not implemented",
	codeDamaged:     "the stored value cannot be decoded",
	codeNotYet:      notYetCauses,
}

// notYetCauses lists the possible causes of a NOTYET reply. A store reports all of them with the same status.
const notYetCauses = "a node or proxy runs an older version, a node runs with -hold-level, or a custom store lacks " +
	"store.Wide or store.Feed"

// countError records an error reply with the given code to command c, and logs the reply if it is a refusal. c is nil
// if the command is unknown or was not parsed. countError does nothing if code is empty.
func (s *Server) countError(c *command, code string) {
	if code == "" {
		return
	}
	s.errors.add(code)
	if reason, isRefusal := refusalReasons[code]; isRefusal {
		name := "unknown"
		if c != nil {
			name = c.name
		}
		s.refusalLog.WarnOf(code+" "+name, "Redis command refused", "code", code, "command", name, "reason", reason)
	}
}

// EachRefusal calls f for each error code that this server uses and Redis does not, such as LIMIT, with the number of
// replies that had the code. It includes the codes whose count is zero.
func (s *Stats) EachRefusal(f func(code string, n uint64)) {
	for code := range refusalReasons {
		f(code, s.errors[code])
	}
}

// scriptError returns the error reply for err, an error from compiling or running Lua code. suffix is appended to the
// error's text.
func scriptError(err error, suffix string) staticReply {
	if errors.Is(err, overMemoryLimit) {
		err = script.ErrMemory
	}
	if script.IsLimit(err) {
		return codedError(codeLimit, err.Error()+suffix)
	}
	return errorReply(err.Error() + suffix)
}

// unsupportedCommands lists the commands and subcommands of Redis 7.0 that this server does not implement, except for
// the HELP subcommands.
var unsupportedCommands = strings.Fields(`
	geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore
	bgrewriteaof bgsave debug failover migrate monitor pfdebug pfselftest psync
	replconf replicaof save shutdown slaveof swapdb sync
	latency|doctor latency|graph latency|histogram latency|history latency|reset module|load module|loadex module|unload
	acl|dryrun acl|genpass acl|load acl|log acl|save config|rewrite script|debug
	client|pause client|unpause
	sentinel|config sentinel|debug sentinel|flushconfig sentinel|info-cache sentinel|is-master-down-by-addr
	sentinel|monitor sentinel|pending-scripts sentinel|remove sentinel|reset sentinel|set sentinel|simulate-failure`)

// unknownCode returns the error code for a command that is not in the command table: UNSUPPORTED if Redis has the
// command, and ERR otherwise. prefix is empty for a command, and has the form "client|" for a subcommand.
func unknownCode(prefix string, name []byte) string {
	if slices.ContainsFunc(unsupportedCommands, func(known string) bool {
		rest, found := strings.CutPrefix(known, prefix)
		return found && is(name, rest)
	}) {
		return codeUnsupported
	}
	return "ERR"
}
