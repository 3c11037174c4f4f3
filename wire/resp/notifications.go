package resp

import (
	"strconv"
	"strings"

	"github.com/distcache/distcache/internal/core/hub"
	"github.com/distcache/distcache/internal/core/notify"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/glob"
)

// This file implements keyspace notifications. They are not published through the store: the subscriber's server
// derives them from the events of the change feed, which carry their codes; see package notify. So they need no
// configuration, and cost only those codes while nobody subscribes.

// notificationPrefix is the common start of the channels of all notifications.
const notificationPrefix = "__key"

// A notifySelection is a set of notifications, as a list of the flags of notifySetting without the abbreviation "A".
// The zero value is empty.
type notifySelection string

// These are the flags of notifySetting that the flag "A" stands for, and those among them that name a data type.
const (
	classFlags = "g$lshzxetd"
	typeFlags  = "$lshztd"
)

func (n notifySelection) has(flag byte) bool { return strings.IndexByte(string(n), flag) >= 0 }

// includes reports whether the selection includes m, which is a notification.
func (n notifySelection) includes(m *message) bool {
	return n.has(m.channelFlag) && strings.ContainsAny(string(n), m.classFlags)
}

// notificationsFor returns the notifications for a new subscription to name. A name that starts with notificationPrefix
// gets defaultNotifications. Another pattern, such as "*", gets those that a client has selected with CONFIG SET. As in
// Redis, the notification "new" must be asked for: with its flag, or here also by its name.
func (s *Server) notificationsFor(cl class, name string) notifySelection {
	var flags notifySelection
	if set := s.notifyFlags.Load(); set != nil {
		flags = *set
	}
	switch {
	case cl == shardClass:
		return ""
	case !strings.HasPrefix(name, notificationPrefix):
	case strings.HasPrefix(name, "__keyevent@") && strings.HasSuffix(name, ":keymiss"):
		s.refusalLog.WarnOf("keymiss", "a client has subscribed to the keyspace notification keymiss, which "+
			"distcache never sends")
	case flags.has('n'), strings.HasPrefix(name, "__keyevent@") && strings.HasSuffix(name, ":new"):
		return defaultNotifications + "n"
	default:
		return defaultNotifications
	}
	return flags
}

// defaultCodes maps each kind of event to the notification for an event that carries no codes. Writes carry none below
// cluster level 12, and if they come from an older proxy or from a Go program.
var defaultCodes = map[wire.Kinds]notify.Code{wire.Stored: notify.Set, wire.Deleted: notify.Del,
	wire.Moved: notify.RenameFrom, wire.Expired: notify.Expired, wire.Evicted: notify.Evicted}

// kindsFor returns the kinds of events that may cause a selected notification with the given code.
func (n notifySelection) kindsFor(code notify.Code) (kinds wire.Kinds) {
	if n.has(notify.Class(code)) {
		kinds = notify.Carriers(code)
	}
	for kind, of := range defaultCodes {
		if of == code && strings.ContainsAny(string(n), defaultClasses(code)) {
			kinds |= kind | wire.Notified // Without that kind, the store would omit the codes of all events.
		}
	}
	return kinds
}

// defaultClasses returns the flags that select code, a value of defaultCodes, for an event that carries no codes. The
// type of a written key is then unknown, so the flag of any type selects the write.
func defaultClasses(code notify.Code) string {
	if code == notify.Set {
		return typeFlags
	}
	return string(notify.Class(code))
}

// keyspacePrefix returns the start of the channels that report the events of one key in database db.
func keyspacePrefix(db uint8) string { return "__keyspace@" + strconv.Itoa(int(db)) + "__:" }

// keyeventChannel returns the channel that reports the keys in database db to which the named event happens.
func keyeventChannel(db uint8, event string) string {
	return "__keyevent@" + strconv.Itoa(int(db)) + "__:" + event
}

// notifications returns the messages that report e, an event of a key: two for each of its notifications.
func notifications(e *wire.Event) []message {
	all, keyspace := make([]message, 0, 2*max(len(e.Data), 1)), keyspacePrefix(e.DB)+e.Key
	add := func(code notify.Code, classes string) {
		event := notify.Name(code)
		keyevent := keyeventChannel(e.DB, event)
		all = append(all, message{keyspace, bulkPayload(keyspace, event), 'K', classes},
			message{keyevent, bulkPayload(keyevent, e.Key), 'E', classes})
	}
	if code, found := defaultCodes[e.Kind]; found && len(e.Data) == 0 {
		add(code, defaultClasses(code))
	}
	for _, code := range e.Data {
		if class := notify.Class(code); class != 0 {
			add(code, string(class))
		}
	}
	return all
}

// notificationTopic returns a topic that covers every event with a notification that s matches. The topic may cover
// other events too. The boolean is false if s matches no notification.
func (s *subscription) notificationTopic() (topic hub.Topic, wanted bool) {
	if !s.notified.has('K') && !s.notified.has('E') {
		return topic, false
	}
	// add widens the topic to events of the given kinds in database db. Only a name that spells out a database can
	// select keys, so key is the same in all calls.
	add := func(kinds wire.Kinds, db uint8, key string, isPrefix bool) {
		if wanted && topic.DB != db {
			db = hub.AnyDB
		}
		topic, wanted = hub.Topic{Kinds: topic.Kinds | kinds, DB: db, Key: key, Prefix: isPrefix}, true
	}
	literal, isPattern := s.name, s.class == patternClass
	if isPattern {
		literal = glob.PrefixOf(s.name)
	}
	if !strings.HasPrefix(literal, notificationPrefix) && !strings.HasPrefix(notificationPrefix, literal) {
		return topic, false
	}
	var kinds [notify.Count]wire.Kinds
	var all wire.Kinds
	for code := range notify.Count {
		kinds[code] = s.notified.kindsFor(code)
		all |= kinds[code]
	}
	for db := uint8(0); db < wire.Databases && all != 0; db++ {
		ofKeys, ofEvents := keyspacePrefix(db), keyeventChannel(db, "")
		switch key, selectsKeys := strings.CutPrefix(literal, ofKeys); {
		case selectsKeys:
			add(all, db, key, isPattern)
		case isPattern && strings.HasPrefix(ofKeys, literal):
			add(all, db, "", true)
		case strings.HasPrefix(literal, ofEvents), isPattern && strings.HasPrefix(ofEvents, literal):
			for code := range notify.Count {
				if kinds[code] != 0 && s.mayMatch(ofEvents+notify.Name(code)) {
					add(kinds[code], db, "", true)
				}
			}
		}
	}
	return topic, wanted
}

// mayMatch reports whether s may match channel. It does not try a long pattern, which could be slow for every one of
// the many channels of events.
func (s *subscription) mayMatch(channel string) bool {
	const maxTried = 64
	if s.class == patternClass && len(s.name) > maxTried {
		return true
	}
	matched, decided := s.matches(channel)
	return matched || !decided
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

// defaultNotifications holds the notifications for names that start with notificationPrefix. CONFIG GET reports them
// for notifySetting until a client sets it.
const defaultNotifications notifySelection = classFlags + "KE"

// parseNotifyFlags returns the flags in a value of notifySetting, each once and with "A" expanded. The boolean is false
// if the value is invalid.
func parseNotifyFlags(value string) (flags notifySelection, valid bool) {
	const all = classFlags + "nKEm" // in the order in which Redis reports them
	for _, flag := range all {
		if strings.ContainsRune(value, flag) || strings.Contains(value, "A") && strings.ContainsRune(classFlags, flag) {
			flags += notifySelection(flag)
		}
	}
	return flags, strings.Trim(value, "A"+all) == ""
}

// formatNotifyFlags returns a result of parseNotifyFlags as Redis reports it. Redis omits "n" next to "A".
func formatNotifyFlags(flags notifySelection) string {
	if rest, hasAll := strings.CutPrefix(string(flags), classFlags); hasAll {
		return "A" + strings.TrimPrefix(rest, "n")
	}
	return string(flags)
}
