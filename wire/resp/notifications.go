package resp

import (
	"strconv"
	"strings"

	"github.com/distcache/distcache/internal/core/hub"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file implements keyspace notifications. They are not published through the store: the subscriber's server
// derives them from the change feed. So they need no configuration, and cost nothing while nobody subscribes. A
// subscription gets them only if its name starts with notificationPrefix.

const notificationPrefix = "__key"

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
	if s.class == shardClass || !strings.HasPrefix(s.name, notificationPrefix) {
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
	for db := range uint8(wire.Databases) {
		key, selectsKeys := strings.CutPrefix(literal, keyspacePrefix(db))
		for kind, event := range eventNames {
			switch matched, decided := s.matches(keyeventChannel(db, event)); {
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

// notifySetting names the Redis setting that selects notifications. The server only remembers its value for CONFIG GET.
// If notifications depended on the setting, they would stop whenever a client moved to another or a restarted server.
const notifySetting = "notify-keyspace-events"

// defaultNotifyFlags is the initial value of notifySetting, which describes the notifications that the server sends.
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
