package snoop

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/routing/forward"
	_ "github.com/distcache/distcache/wire/resp" // This import sets forward.Describe.
)

// This file describes EXECUTE requests, with which a proxy has the leader run Redis commands; see package forward.

// An output line lists at most maxShownCommands commands, with maxShownKeys keys each. Config.IDPrefix is still
// compared with all keys.
const (
	maxShownCommands = 64
	maxShownKeys     = 16
)

// A shownCommand is a forwarded command as it appears in the output.
type shownCommand struct {
	Name     string     `json:"name"`
	Database uint8      `json:"database,omitempty"`
	Keys     []shownKey `json:"keys,omitempty"`
}

// A shownKey is the length and the first bytes of a key of a forwarded command.
type shownKey struct{ sessionID }

// MarshalJSON implements json.Marshaler.
func (k shownKey) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"id": hex.EncodeToString(k.shown()), "id_bytes": k.size})
}

func (c *shownCommand) text() string {
	text := c.Name
	for _, key := range c.Keys {
		text += " " + key.text()
	}
	if c.Database > 0 {
		text += fmt.Sprintf(" in database %d", c.Database)
	}
	return text
}

// isExecute reports whether m, whose payload may be incomplete, is a ONCE request that wraps an EXECUTE.
func (m *message) isExecute() bool {
	if m.Op != codec.OpOnce {
		return false
	}
	_, op, _, err := codec.ParseOnce(m.payload)
	return err == nil && op == forward.OpExecute
}

// readExecute fills in the output line l from the EXECUTE request m. The line's ID is the first key that starts with
// prefix. readExecute returns that key, or nil if there is none.
func (l *messageLine) readExecute(m *message, prefix []byte) (id []byte) {
	request, ok := forward.ParseRequest(m.payload)
	if !ok {
		return nil
	}
	for _, encoded := range request.Commands {
		for _, command := range forward.Describe(encoded) {
			l.addCommand(command)
			for _, key := range command.Keys {
				if id == nil && bytes.HasPrefix(key, prefix) {
					id = key
				}
			}
		}
	}
	l.id = newSessionID(id, len(id))
	return id
}

// addCommand lists command in the output line l, as far as there is room.
func (l *messageLine) addCommand(command forward.Description) {
	if len(l.commands) == maxShownCommands {
		l.others = true
		return
	}
	shown := shownCommand{Name: command.Name, Database: command.DB}
	for _, key := range command.Keys {
		if len(shown.Keys) == maxShownKeys {
			l.others = true
			break
		}
		shown.Keys = append(shown.Keys, shownKey{newSessionID(key, len(key))})
	}
	l.commands = append(l.commands, shown)
}

// outcomes maps the outcome of an EXECUTE or SETTLE request to its name in the output.
var outcomes = map[forward.Outcome]string{
	forward.Executed:     "executed",
	forward.Stored:       "stored",
	forward.Canceled:     "canceled",
	forward.Declined:     "declined",
	forward.Denied:       "denied",
	forward.Late:         "late",
	forward.NeedsScripts: "needs scripts",
}

// readOutcome fills in the output line l from m, a response to EXECUTE or SETTLE with the status OK.
func (l *messageLine) readOutcome(m *message) {
	if len(m.payload) > 1 {
		l.outcome = outcomes[forward.Outcome(m.payload[1])]
	}
}
