package rediscopy

import (
	"cmp"
	"errors"
	"strconv"

	"github.com/distcache/distcache/cmd/internal/config"
)

// This file handles memcached's client flags, in which libraries keep a value's type and compression. DUMP does not
// carry them, so distcache has the commands DC.FLAGS and DC.SET.
//
//  1. A value that is known to have flags is never written without them. A library would misread such a value, which
//     is worse than a miss.
//  2. A value and its flags are read in one transaction, unless the server's user may not send MULTI.
//  3. If a server may have flags but does not show them, the job warns, and its report says that they were not checked.
//  4. Nothing is copied from a distcache that does not show its flags.

// A flagSupport says what a server reveals about client flags.
type flagSupport int

const (
	flagsHidden flagSupport = iota // the user may not send DC.FLAGS, or the server is unknown
	flagsAbsent                    // Redis or Valkey, whose values have no flags
	flagsShown
)

const (
	errOtherFlags = refusal("memcached's client flags differ")
	errNoFlags    = refusal("the value has memcached's client flags, but the target is Redis, or forbids DC.FLAGS")
)

var errHiddenFlags = config.Hint(
	errors.New("the source is a distcache that does not show memcached's client flags, without which libraries "+
		"misread their values"),
	"Give the address of a dc_client of version 0.17.0 or later in front of the source, as a user who may send "+
		"DC.FLAGS.")

// checkSourceShowsFlags applies rule 4. Call it after Check.
func (j *Job) checkSourceShowsFlags() error {
	if j.Source.flags == flagsHidden && j.sourceAtStart.isDistcache() {
		return errHiddenFlags
	}
	return nil
}

// checkClientFlags finds out whether the server c, which is in the given state, shows client flags.
func (j *Job) checkClientFlags(c *Conn, state info) error {
	if state.isRedis() {
		c.flags = flagsAbsent
		return nil
	}
	db := 0
	if len(j.Databases) > 0 {
		db = j.Databases[0] // Access rules may forbid database 0, and the node would log the refusal.
	}
	replies, err := c.pipeline([]command{
		{"SELECT", strconv.Itoa(j.databaseOn(c, db))},
		{"DC.FLAGS", partialKey}, // Any key will do.
	})
	if err != nil {
		return err
	}
	question := "whether the values of " + c.name + " have memcached's client flags"
	const consequence = "Such flags can be neither copied nor compared."
	switch refused := replies[1].err; {
	case refused == errCommandForbidden:
		j.warn(question + ", because its user may not send DC.FLAGS. " + consequence)
	case refused == nil, isRefusal(refused, "NOPERM"): // The user may be limited to other keys.
		c.flags = flagsShown
		replies, err = c.pipeline([]command{{"MULTI"}, {"EXEC"}})
		c.allowsMulti = err == nil && replies[1].err == nil
	default:
		j.warn(question + ", because it does not know DC.FLAGS. " + consequence)
	}
	return err
}

// comparesFlags reports whether the client flags of both servers are known.
func (j *Job) comparesFlags() bool {
	return j.Source.flags != flagsHidden && j.Target.flags != flagsHidden
}

// compareFlags returns a refusal if the client flags of two existing keys are known to differ.
func (j *Job) compareFlags(original, copied dump) error {
	switch {
	case original.flags != "" && j.Target.flags != flagsShown:
		return errNoFlags
	case original.flags != copied.flags && j.comparesFlags():
		return errOtherFlags
	}
	return nil
}

// valueCommands returns the commands that read the value of key, with its client flags if the server shows them.
func (c *Conn) valueCommands(key string) []command {
	switch {
	case c.flags != flagsShown:
		return []command{{"DUMP", key}}
	case c.allowsMulti:
		return []command{{"MULTI"}, {"DC.FLAGS", key}, {"DUMP", key}, {"EXEC"}}
	}
	return []command{{"DC.FLAGS", key}, {"DUMP", key}}
}

// parseValue interprets the replies to valueCommands. It returns the reply to DUMP, and the client flags in decimal,
// or "" if the key has none. It returns a refusal if the flags could not be read.
func (c *Conn) parseValue(replies []reply) (payload reply, flags string, err error) {
	if c.flags != flagsShown {
		return replies[0], "", nil
	}
	arrival := replies[len(replies)-1].arrival
	if c.allowsMulti {
		exec := replies[3]
		if err := cmp.Or(replies[1].err, replies[2].err, exec.err); err != nil {
			return reply{}, "", err
		}
		replies = []reply{exec.item(0), exec.item(1)}
	}
	number, payload := replies[0], replies[1]
	payload.arrival = arrival
	switch {
	case number.err != nil:
		return reply{}, "", number.err
	case number.isNull:
		return reply{isNull: true, arrival: arrival}, "", nil
	case number.text == "0":
		return payload, "", nil
	}
	// A string that is too large for DUMP would be copied like a large collection, and so without its flags.
	return payload, number.text, payload.err
}
