package keyspace

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file publishes messages as part of a commit, and orders the events of a commit (invariant 13 in doc.go).

// ErrNoMessages means that the store is not a store.Wide and a store.Feed, and so cannot publish messages.
var ErrNoMessages = errors.New("the store cannot publish messages")

// ShardDB is the database number of the messages on Redis's sharded channels. Other messages have the number 0.
const ShardDB = 1

// publishLock is the key hash of the lock that transactions take if they publish but name no records.
const publishLock = 0

// A message is an uncommitted message of a batch.
type message struct {
	db            uint8
	channel, data []byte
	order         int // the message's place among the batch's writes; see batch.writes
}

func (m *message) size() int { return len(m.channel) + len(m.data) }

// Publish sends data to the subscribers of channel when the transaction commits. db is 0 for an ordinary channel and
// ShardDB for a sharded channel. If channel is private for the client, Publish uses its stored name. Publish copies its
// arguments. It fails, without effect, with an error of [codec.CheckWidePart], wire.Denied, ErrNoMessages, ErrTooLarge
// or [budget.ErrBusy].
func (t *Tx) Publish(db uint8, channel, data []byte) error {
	db, prefix, err := t.Rights().Channel(db, string(channel), access.Write)
	if err != nil {
		return err
	}
	stored := make([]byte, 0, len(prefix)+len(channel))
	stored = append(append(stored, prefix...), channel...)
	b, p := t.b, wire.Part{Do: wire.DoPublish, DB: db, Key: stored, Record: wire.Record{Value: data}}
	if err := codec.CheckWidePart(&p); err != nil {
		return err
	}
	if !b.supports(wideRequests) {
		return cmp.Or(b.failed, ErrNoMessages)
	}
	if err := t.reserveWrite(len(stored) + len(data)); err != nil {
		return err
	}
	b.writes++
	b.messages = append(b.messages, message{db, stored, bytes.Clone(data), b.writes})
	b.producedBytes += len(stored) + len(data)
	b.memory.overhead += entryCost + undoCost
	t.undo = append(t.undo, entry{published: true})
	return nil
}

// unpublish takes back the batch's latest message.
func (b *batch) unpublish() {
	last := len(b.messages) - 1
	b.memory.written -= b.messages[last].size()
	b.memory.overhead -= entryCost + undoCost
	b.messages = slices.Delete(b.messages, last, last+1)
}

// MarkMoved declares that the record n, which the transaction has just deleted, lives on under another name. Watchers
// then receive the event [wire.Moved] instead of [wire.Deleted].
func (t *Tx) MarkMoved(n store.Name) {
	if e := t.b.records.find(n); e != nil && e.changed && e.current == nil {
		e.moved = true
	}
}

// addEvents adds to c.parts the pending messages and keyspace notifications that were made before the batch's write
// with the number before (see batch.writes). It keeps their order.
func (c *commit) addEvents(before int) {
	for {
		next := before
		if len(c.messages) > 0 {
			next = min(next, c.messages[0].order)
		}
		for ; len(c.notifications) > 0 && c.notifications[0].order < next; c.notifications = c.notifications[1:] {
			c.addNotification(&c.notifications[0])
		}
		if next == before {
			return
		}
		m := &c.messages[0]
		c.add(wire.Part{Do: wire.DoPublish, DB: m.db, Key: m.channel, Record: wire.Record{Value: m.data}}, nil)
		c.messages = c.messages[1:]
	}
}
