package resp

import (
	"fmt"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/base/keymask"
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
			return slowTarget{hasDB: true, hasKey: true, db: db, key: keymask.Mask(q.args[keys[0]])}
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
