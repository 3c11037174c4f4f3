package keyspace

import (
	"bytes"

	"github.com/distcache/distcache/internal/data/feed"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file commits Redis keyspace notifications together with the writes that cause them; see package notify.
//
//  1. A notification is committed exactly if its transaction is, and a rollback takes it back. A commit lists
//     notifications and messages in the order in which the transactions made them.
//     Test: TestRollbackTakesBackNotifications.
//  2. A notification is added to the commit's last part so far, if that part names the same record. Otherwise it gets a
//     part of its own, which checks nothing. So the usual notification costs one or two bytes.
//     Test: TestNotificationsLikeRedis.
//  3. Every write in a commit with notifications has at least the code notify.None. Watchers take a write without codes
//     for a write of a program that sends no notifications. Test: TestNotificationsOfMemcachedWrites.
//  4. Notifications never make a transaction fail for its size. If the store does not support them, or if they do not
//     fit into the commit of a single transaction, the commit is sent without any.
//     Test: TestNotificationsFailNoTransaction.

const (
	// maxNotificationBytes limits the memory that the notifications of one batch need.
	maxNotificationBytes = 4 << 20
	// notificationCost is the estimated memory in bytes of a notification, without a part of its own.
	notificationCost = 64
)

// A notification is an uncommitted keyspace notification of a batch.
type notification struct {
	entry *entry
	order int   // the notification's place among the batch's writes; see batch.writes
	total int32 // the estimated memory in bytes of the batch's notifications up to and including this one
	code  notify.Code
}

// batchNotifications holds the keyspace notifications that the transactions of a batch have made.
type batchNotifications struct {
	list []notification
	few  [3]notification // few is the initial storage of list, which saves an allocation.
	// needed is true if the commit must have notification codes, because a transaction has made a notification or has
	// written a client's record (invariant 3).
	needed bool
}

// last returns the latest notification, or nil if there is none.
func (ns *batchNotifications) last() *notification {
	if len(ns.list) == 0 {
		return nil
	}
	return &ns.list[len(ns.list)-1]
}

// size returns the estimated memory in bytes that the notifications need.
func (ns *batchNotifications) size() int {
	if last := ns.last(); last != nil {
		return int(last.total)
	}
	return 0
}

// add appends the notification code about the record e. order is its place among the batch's writes. add does nothing
// once the notifications have exceeded maxNotificationBytes.
func (ns *batchNotifications) add(e *entry, order int, code notify.Code) {
	total := ns.size()
	if total > maxNotificationBytes {
		return
	}
	if last := ns.last(); last == nil {
		ns.list = ns.few[:0]
	} else if last.entry != e && e.order < last.order {
		total += entryCost + len(e.name.Key) // The notification needs a part of its own.
	}
	ns.needed = true
	ns.list = append(ns.list, notification{e, order, int32(total + notificationCost), code})
}

// truncate takes back all notifications except the first n.
func (ns *batchNotifications) truncate(n int) { ns.list = ns.list[:n] }

// Notify sends keyspace notifications about the record n when the transaction commits. The transaction must have read
// or written the record.
//
// Put sends notify.New by itself if it creates a record. Pass that code directly after Put to send it even if the
// record existed; it is not sent twice.
func (t *Tx) Notify(n store.Name, codes ...notify.Code) {
	b, e := t.b, t.b.records.find(n)
	for _, code := range codes {
		last := b.notifications.last()
		wasJustCreated := last != nil && last.entry == e && isNew(last.code)
		if code == notify.New && wasJustCreated {
			last.code = code
		} else if e != nil {
			b.notify(e, code)
		}
	}
}

func isNew(code notify.Code) bool { return code == notify.New || code == notify.NewIfMissing }

// notifyOfPut makes the notifications for a call of Put. It is called before the entry e changes. stores is false if
// Put deletes the record.
func (b *batch) notifyOfPut(e *entry, stores bool) {
	if internalkey.IsReserved(e.name.Key) {
		return
	}
	b.notifications.needed = true
	switch {
	case !stores:
	case !e.changed && !e.inReadSet:
		b.notify(e, notify.NewIfMissing)
	case e.current == nil:
		b.notify(e, notify.New)
	}
}

// notify adds a notification about the record e to the batch, after all its writes so far.
func (b *batch) notify(e *entry, code notify.Code) {
	b.writes++
	b.notifications.add(e, b.writes, code)
}

// commitNotifying tries to commit the batch with its notifications. If done is false, nothing has changed, and the
// caller must commit the batch without them.
func (b *batch) commitNotifying() (done bool, err error) {
	if !b.notifications.needed || !b.supports(notifications) {
		return b.failed != nil, b.failed
	}
	err = ErrTooLarge
	if b.notifications.size() <= maxNotificationBytes {
		c := b.changes(true)
		err = b.commitChanges(&c)
	}
	if b.store.fallBackFromNotifications(err) {
		return false, nil
	}
	// The transactions of a shared batch are retried one at a time, so that only the large one loses its notifications.
	return err != ErrTooLarge || b.shared, err
}

// addNotification adds n to c.
func (c *commit) addNotification(n *notification) {
	if !c.lastPartTakes(n) {
		c.add(wire.Part{Do: wire.DoCheck, DB: n.entry.name.DB, Key: []byte(n.entry.name.Key)}, n.entry)
	}
	p := &c.parts[len(c.parts)-1]
	if p.Do == wire.DoCheck && p.Notifications == nil {
		c.changes++
	}
	c.codes = append(c.codes, n.code)
	p.Notifications = c.codes[len(c.codes)-len(p.Notifications)-1:]
	c.size++
}

// lastPartTakes reports whether n may be added to the last part of c.
func (c *commit) lastPartTakes(n *notification) bool {
	last := len(c.parts) - 1
	if last < 0 || c.entries[last] != n.entry {
		return false
	}
	p := &c.parts[last]
	mayCarryCode := notify.Carriers(n.code)&feed.KindOf(p) != 0
	return mayCarryCode && len(p.Notifications) < codec.MaxNotifications
}

var (
	onlyNone = []notify.Code{notify.None}
	onlyDel  = []notify.Code{notify.Del}
)

// finishNotifications gives the code notify.None to the writes of c that have no notification.
func (c *commit) finishNotifications() {
	for i, e := range c.entries {
		if p := &c.parts[i]; e != nil && p.Do != wire.DoCheck && p.Notifications == nil {
			p.Notifications = onlyNone
		}
	}
	c.notifies, c.wide = true, true
}

// hasDefaultNotifications reports whether p has no notifications, or those that the store derives by itself from the
// equivalent STORE or ERASE request.
func hasDefaultNotifications(p *wire.Part) bool {
	codes := p.Notifications
	switch {
	case len(codes) == 0:
		return true
	case p.Do == wire.DoErase:
		return bytes.Equal(codes, onlyDel)
	case isNew(codes[0]):
		codes = codes[1:]
	}
	return bytes.Equal(codes, notify.Resolve(notify.OfStore(p.Timeout != 0 && !p.KeepExpiry), true))
}
