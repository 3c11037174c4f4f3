package resp

import (
	"slices"
	"strings"

	"github.com/distcache/distcache/wire/resp/internal/script"
)

// waitsForEarlierCommands reports whether the command c may start only when the connection's earlier commands have
// finished. Subcommands such as SCRIPT FLUSH and CONFIG SET must wait, or they could affect those commands.
func (cc *clientConn) waitsForEarlierCommands(c *tableRow, args [][]byte) bool {
	switch c.Name {
	// CLIENT CACHING affects only later commands, and precedes every read of some clients.
	case "client|caching":
		return false
	// Loading a cached script changes nothing. StackExchange.Redis sends SCRIPT LOAD before every call of a script,
	// until the first has been answered. Without the wait, 100 such calls take 2 log entries instead of 100.
	case "script|load":
		return cc.s.scripts.Find(script.Sum(args[2])) == nil
	// A transaction runs such subcommands as soon as EXEC arrives.
	case "exec":
		return cc.queue != nil && slices.ContainsFunc(cc.queue.commands, func(q queued) bool {
			return cc.waitsForEarlierCommands(q.tableRow, q.args)
		})
	}
	return c.run != nil && strings.Contains(c.Name, "|")
}
