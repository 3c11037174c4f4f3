package resp

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/distcache/distcache/internal/access"
)

// Log shippers copy the slow log, and a key often contains a cookie. So the slow log masks each part of a key, between
// colons and dots, that is long enough to be a secret.
const (
	minSecretBytes  = 20  // the length from which a part is masked
	shownPartBytes  = 8   // the number of bytes that remain of a masked part
	maxSlowKeyBytes = 128 // the length to which the whole key is cut
	ellipsis        = "..."
)

// A slowTarget is the data that a slow command has used. The zero value means none.
type slowTarget struct {
	hasDB, hasKey bool
	db            uint8
	key           string // the first key, masked
}

// slowTarget returns the first key of c and its database, or only the database of a command such as KEYS.
func (c *call) slowTarget() slowTarget {
	for db, q := range c.commands() {
		if keys := q.KeysOf(q.args); len(keys) > 0 && !q.publishes {
			return slowTarget{hasDB: true, hasKey: true, db: db, key: maskKey(q.args[keys[0]])}
		}
	}
	switch c.command.Name {
	case "keys", "scan", "randomkey", "dbsize", "flushdb":
		return slowTarget{hasDB: true, db: c.wait.db}
	}
	return slowTarget{}
}

// words returns the words that describe t in a reply to a client with the given rights.
func (t slowTarget) words(rights *access.Rights) (words []string) {
	if !t.hasDB || !rights.MayUseDatabase(t.db, access.Read) {
		return nil
	}
	if t.hasKey {
		words = append(words, t.key)
	}
	return append(words, fmt.Sprintf("(db %d)", t.db))
}

// maskKey returns key without its secrets, in printable ASCII and at most about maxSlowKeyBytes long.
func maskKey(key []byte) string {
	var masked strings.Builder
	for rest := key; len(rest) > 0; {
		if masked.Len() >= maxSlowKeyBytes {
			return masked.String() + ellipsis
		}
		end := bytes.IndexAny(rest, ":.")
		if end < 0 {
			end = len(rest)
		}
		if part := rest[:end]; len(part) < minSecretBytes {
			masked.WriteString(escapeBytes(part))
		} else {
			masked.WriteString(escapeBytes(part[:shownPartBytes]) + ellipsis)
		}
		next := min(end+1, len(rest))
		masked.Write(rest[end:next]) // the separator
		rest = rest[next:]
	}
	return masked.String()
}

// escapeBytes returns b with Go's escapes for all but printable ASCII, so that it cannot control a terminal.
func escapeBytes(b []byte) string {
	quoted := strconv.QuoteToASCII(string(b))
	return quoted[1 : len(quoted)-1]
}
