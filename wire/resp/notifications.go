package resp

import (
	"strconv"
	"strings"

	"github.com/distcache/distcache/internal/core/hub"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file implements keyspace notifications. They are not published through the store: the subscriber's server
// derives them from the change feed. So they need no configuration, and cost nothing while nobody subscribes.

// notificationPrefix is the common start of the channels of all notifications.
const notificationPrefix = "__key"

// A notifySelection is a set of notifications. The zero value is empty.
type notifySelection struct {
	kinds              store.Kinds
	keyspace, keyevent bool // whether the set includes the __keyspace@ channels and the __keyevent@ channels
}

// includesChannel reports whether the selection includes channel, which is the channel of a notification.
func (n notifySelection) includesChannel(channel string) bool {
	if strings.HasPrefix(channel, "__keyspace@") {
		return n.keyspace
	}
	return n.keyevent
}

// notificationsFor returns the notifications for a new subscription to name. A name that starts with notificationPrefix
// gets all of them. Another pattern, such as "*", gets those that a client has selected with CONFIG SET.
func (s *Server) notificationsFor(cl class, name string) (n notifySelection) {
	flags := "AKE"
	switch set := s.notifyFlags.Load(); {
	case cl == shardClass:
		return n
	case strings.HasPrefix(name, notificationPrefix):
	case set == nil:
		return n
	default:
		flags = *set
	}
	// The store does not report the type of a written key, so the flag of any type selects all writes.
	for letters, kinds := range map[string]store.Kinds{"A$lshztdn": store.Stored, "Ag": store.Deleted | store.Moved,
		"Ax": store.Expired, "Ae": store.Evicted} {
		if strings.ContainsAny(flags, letters) {
			n.kinds |= kinds
		}
	}
	n.keyspace, n.keyevent = strings.Contains(flags, "K"), strings.Contains(flags, "E")
	return n
}

// eventNames maps each kind of event that has a notification to its name in Redis.
var eventNames = map[store.Kinds]string{store.Stored: "set", store.Deleted: "del", store.Moved: "rename_from",
	store.Expired: "expired", store.Evicted: "evicted"}

// keyspacePrefix returns the start of the channels that report the events of one key in database db.
func keyspacePrefix(db uint8) string { return "__keyspace@" + strconv.Itoa(int(db)) + "__:" }

// keyeventChannel returns the channel that reports the keys in database db to which the named event happens.
func keyeventChannel(db uint8, event string) string {
	return "__keyevent@" + strconv.Itoa(int(db)) + "__:" + event
}

// notifications returns the two messages that report e, an event of a key.
func notifications(e *store.Event) []message {
	event := eventNames[e.Kind]
	keyspace, keyevent := keyspacePrefix(e.DB)+e.Key, keyeventChannel(e.DB, event)
	return []message{{keyspace, bulkPayload(keyspace, event)}, {keyevent, bulkPayload(keyevent, e.Key)}}
}

// notificationTopic returns a topic that covers every event with a notification that s matches. The topic may cover
// other events too. The boolean is false if s matches no notification.
func (s *subscription) notificationTopic() (topic hub.Topic, wanted bool) {
	if !s.notified.keyspace && !s.notified.keyevent {
		return topic, false
	}
	// add widens the topic to events of the given kind in database db. Only a name that spells out a database can
	// select keys, so key is the same in all calls.
	add := func(kind store.Kinds, db uint8, key string, isPrefix bool) {
		if wanted && topic.DB != db {
			db = hub.AnyDB
		}
		topic, wanted = hub.Topic{Kinds: topic.Kinds | kind, DB: db, Key: key, Prefix: isPrefix}, true
	}
	literal, isPattern := s.name, s.class == patternClass
	if isPattern {
		literal = prefixOf(s.name)
	}
	if !strings.HasPrefix(literal, notificationPrefix) && !strings.HasPrefix(notificationPrefix, literal) {
		return topic, false
	}
	for db := range uint8(wire.Databases) {
		key, selectsKeys := strings.CutPrefix(literal, keyspacePrefix(db))
		for kind, event := range eventNames {
			switch matched, decided := s.matches(keyeventChannel(db, event)); {
			case kind&s.notified.kinds == 0:
			case selectsKeys:
				add(kind, db, key, isPattern)
			case matched, !decided, isPattern && strings.HasPrefix(keyspacePrefix(db), literal):
				add(kind, db, "", true)
			}
		}
	}
	return topic, wanted
}

// keyOfChannel returns the key that is part of the name of a __keyspace@ channel. The boolean is false for other
// channels.
func keyOfChannel(channel string) (key string, found bool) {
	if !strings.HasPrefix(channel, "__keyspace@") {
		return "", false
	}
	_, key, found = strings.Cut(channel, "__:")
	return key, found
}

// notifySetting names the Redis setting that selects notifications. It does not apply to names that start with
// notificationPrefix, whose notifications would otherwise stop if a client moved to another or a restarted server.
const notifySetting = "notify-keyspace-events"

// defaultNotifyFlags is the value that CONFIG GET reports for notifySetting until a client sets it. It describes the
// notifications for names that start with notificationPrefix.
const defaultNotifyFlags = "g$xeKE"

// normalizeNotifyFlags returns a value of notifySetting in the form in which Redis reports it. The boolean is false if
// the value is invalid.
func normalizeNotifyFlags(value string) (flags string, valid bool) {
	const classFlags, otherFlags = "g$lshzxetd", "KEm"
	if strings.Trim(value, "An"+classFlags+otherFlags) != "" {
		return "", false
	}
	present := func(all string) string {
		return strings.Map(func(flag rune) rune {
			if strings.ContainsRune(value, flag) {
				return flag
			}
			return -1
		}, all)
	}
	if strings.Contains(value, "A") || present(classFlags) == classFlags {
		return "A" + present(otherFlags), true
	}
	return present(classFlags + "n" + otherFlags), true
}
