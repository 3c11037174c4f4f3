package rediscopy

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/data/rdb"
	"github.com/distcache/distcache/wire"
)

// A dump is the state of one key on one server.
type dump struct {
	key    string
	exists bool
	// expiry is when the key expires by this machine's clock, so that the servers' clocks do not matter. It is zero if
	// the key has no TTL. A key that does not exist counts as having expired when it was read.
	expiry time.Time
	// uncertainty is how much later the key may really expire, because its TTL was read at some point of a round trip.
	uncertainty time.Duration
	// payload is the reply to DUMP. It is empty if distcache has refused to dump a large collection.
	payload string
	flags   string // memcached's client flags in decimal, or "" if the key has none or the server does not show them
	err     error  // a refusal, if the key could not be read
}

// dumps reads the given keys, in as few round trips as the server's free memory allows.
func (c *Conn) dumps(keys []reply) ([]dump, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	room, err := c.headroom()
	if err != nil {
		return nil, err
	}
	groups, err := c.splitToFit(keys, room)
	if err != nil {
		return nil, err
	}
	var all []dump
	for _, group := range groups {
		dumps, err := c.dumpAtOnce(group)
		if err != nil {
			return nil, err
		}
		all = append(all, dumps...)
	}
	return all, nil
}

// dumpAtOnce reads the given keys in one round trip.
func (c *Conn) dumpAtOnce(keys []reply) ([]dump, error) {
	var commands []command
	for _, key := range keys {
		commands = append(commands, command{"PTTL", key.text})
	}
	// The TTLs come first, because large dumps would delay them.
	for _, key := range keys {
		commands = append(commands, c.valueCommands(key.text)...)
	}
	now := time.Now()
	replies, err := c.pipeline(commands)
	if err != nil {
		return nil, err
	}
	ttls, values := replies[:len(keys)], replies[len(keys):]
	repliesPerValue := len(values) / len(keys)
	dumps := make([]dump, len(keys))
	for i, key := range keys {
		payload, flags, err := c.parseValue(values[i*repliesPerValue:][:repliesPerValue])
		if err != nil {
			dumps[i] = dump{key: key.text, err: err}
			continue
		}
		dumps[i] = newDump(key.text, ttls[i], payload, now)
		dumps[i].flags = flags
	}
	return dumps, nil
}

// newDump interprets the replies to PTTL and DUMP, which were sent at the time now.
func newDump(key string, ttl, payload reply, now time.Time) dump {
	const noTTL, noKey = -1, -2
	milliseconds, err := strconv.ParseInt(ttl.text, 10, 64)
	switch {
	case ttl.err != nil:
		return dump{key: key, err: ttl.err}
	case err != nil:
		return dump{key: key, err: errProtocol}
	case payload.err != nil && !isRefusal(payload.err, "LIMIT"):
		return dump{key: key, err: payload.err}
	case milliseconds == noKey:
		return dump{key: key, expiry: ttl.arrival}
	case payload.isNull:
		return dump{key: key, expiry: payload.arrival}
	}
	d := dump{key: key, exists: true, payload: payload.text, uncertainty: ttl.arrival.Sub(now)}
	if milliseconds != noTTL {
		milliseconds = min(milliseconds, wire.MaxRecordTimeout.Milliseconds())
		d.expiry = now.Add(time.Duration(milliseconds) * time.Millisecond)
	}
	return d
}

// hasExpired reports whether the key's TTL has run out by now.
func (d dump) hasExpired() bool { return !d.expiry.IsZero() && time.Until(d.expiry) <= 0 }

// remainingTTL returns the milliseconds that the key has left, which are at least 1. It returns "0" if the key has no
// TTL, as RESTORE expects.
func (d dump) remainingTTL() string {
	if d.expiry.IsZero() {
		return "0"
	}
	return strconv.FormatInt(max(time.Until(d.expiry).Milliseconds(), 1), 10)
}

// decode returns the value as distcache would store it. It returns a refusal if distcache cannot represent the value.
func (d dump) decode() (wire.Type, []byte, error) {
	kind, value, err := rdb.Decode([]byte(d.payload), collection.MaxSize, func(int) error { return nil })
	switch {
	case errors.Is(err, rdb.ErrTooLarge):
		return 0, nil, refusal(fmt.Sprintf("the value is larger than %d MiB", collection.MaxSize>>20))
	case err != nil:
		return 0, nil, refusal(err.Error())
	}
	return kind, value, nil
}
