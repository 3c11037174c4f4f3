package resp

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// This file words the reply to a command that the cluster's access rules do not allow.

// maxQuotedChannel limits the bytes of a channel's name that an error reply repeats.
const maxQuotedChannel = 64

// quoteChannel describes a channel for an error reply to the client that has named it. The result is printable ASCII.
func quoteChannel(channel string) string {
	if len(channel) > maxQuotedChannel {
		return "the channel " + strconv.QuoteToASCII(channel[:maxQuotedChannel]) + "..."
	}
	return "the channel " + strconv.QuoteToASCII(channel)
}

// noAccess returns the reply to a client that is refused the described thing, such as "this command". The reply lists
// the client's databases. A proxy knows them only for a client with a password. inDatabase0 says whether the refused
// command has used database 0 by default, because the usual mistake is a URL without a number.
func (cc *clientConn) noAccess(refused string, inDatabase0 bool) reply.Static {
	text := "the cluster's access rules do not allow " + refused
	if rights := cc.rights(); !rights.Unrestricted() && rights.HasAny() {
		text += "; this client " + describeDatabases(rights)
		if inDatabase0 && rights.Readable() != 0 && !rights.Readable().Has(0) {
			text += " (a URL without a number selects database 0)"
		}
	}
	return reply.CodedError("NOPERM", text+"; the log of the node or proxy says what the client lacks")
}

// describeDatabases says which databases a client with the given rights may use.
func describeDatabases(rights *access.Rights) string {
	var writable, readOnly []string
	for db := range uint8(wire.Databases) {
		if rights.MayUseDatabase(db, access.Write) {
			writable = append(writable, strconv.Itoa(int(db)))
		} else if rights.MayUseDatabase(db, access.Read) {
			readOnly = append(readOnly, strconv.Itoa(int(db)))
		}
	}
	var parts []string
	if len(writable) > 0 {
		parts = append(parts, "may use "+listDatabases(writable))
	}
	if len(readOnly) > 0 {
		parts = append(parts, "may read "+listDatabases(readOnly))
	}
	return cmp.Or(strings.Join(parts, " and "), "has no database")
}

func listDatabases(numbers []string) string {
	if len(numbers) == 1 {
		return "database " + numbers[0]
	}
	return "databases " + strings.Join(numbers, ", ")
}

// noAccess returns the reply to the command, which has failed with wire.Denied.
func (c *call) noAccess() reply.Static {
	switch {
	case c.refusedChannel != "":
		return c.client.noAccess(c.refusedChannel, false)
	case c.isPublish(): // A node has refused this proxy.
		return c.client.noAccess(quoteChannel(string(c.Args[1])), false)
	case c.changesFunctions():
		return c.client.noAccess(functionChange, false)
	case c.scriptSelects():
		return c.client.noAccess(thisCommand+", whose script changes the database with SELECT", false)
	}
	return c.client.noAccess(thisCommand, c.wait.db == 0)
}

// changesFunctions reports whether c, or a command of its transaction, loads or deletes function libraries.
func (c *call) changesFunctions() bool {
	return slices.ContainsFunc(c.steps(), func(st step) bool {
		return st.Writes && strings.HasPrefix(st.Name, "function|")
	})
}

// scriptSelects reports whether c is a script that has called SELECT.
func (c *call) scriptSelects() bool {
	for nested := range c.results {
		if nested.Name == "select" && c.command.runsScript() {
			return true
		}
	}
	return false
}

// These are the arguments of clientConn.noAccess for the refusals that concern no channel.
const (
	thisCommand    = "this command"
	functionChange = "loading or deleting functions, which all applications share: the operator does that at a node"
)

// A refusedName is the error wire.Denied for a subscription to a channel or pattern.
type refusedName string

func (refusedName) Error() string { return wire.Denied.Error() }
func (refusedName) Unwrap() error { return wire.Denied }

// describeRefused returns the argument of clientConn.noAccess for a subscription to names, which has failed with err.
func describeRefused(err error, names [][]byte) string {
	if name, ok := err.(refusedName); ok {
		return quoteChannel(string(name))
	}
	// A node has refused this proxy, and does not say for which name.
	first := quoteChannel(string(names[0]))
	if len(names) == 1 {
		return first
	}
	return fmt.Sprintf("%s, or another of the %d in this command", first, len(names))
}
