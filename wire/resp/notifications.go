package resp

import (
	"strconv"
	"strings"

	"github.com/distcache/distcache/internal/engine/hub"
	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/glob"
)

// This file implements keyspace notifications. They are not published through the store. Each write is committed with
// one-byte codes that name its notifications (see package notify), and the subscriber's server turns the codes in the
// change feed into messages. Notifications therefore need no configuration, and cost only those bytes while nobody
// subscribes.

// notificationPrefix is the common start of the channels of all notifications.
const notificationPrefix = "__key"

// A notifySelection is a set of keyspace notifications. It is written like a value of the Redis setting
// notify-keyspace-events, with the abbreviation "A" expanded. The zero value is empty.
type notifySelection string

// classFlags holds the flags of notify-keyspace-events that the flag "A" stands for. typeFlags holds those among them
// that name a data type.
const (
	classFlags = "g$lshzxetd"
	typeFlags  = "$lshztd"
)

func (n notifySelection) has(flag byte) bool { return strings.IndexByte(string(n), flag) >= 0 }

// includes reports whether the selection includes m, which is a notification.
func (n notifySelection) includes(m *message) bool {
	return n.has(m.channelFlag) && strings.ContainsAny(string(n), m.classFlags)
}

// notificationsFor returns the keyspace notifications that a new subscription to the channel or pattern name receives.
// A name that starts with notificationPrefix gets defaultNotifications. Another pattern, such as "*", gets the
// notifications that a client has selected with CONFIG SET. As in Redis, the notification "new" is sent only on
// request: with the flag "n", or here also by subscribing to its channel.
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

// defaultCodes maps each kind of event to the notification that is sent if the event has no notification codes. A write
// has no codes if it comes from a Go program, or if a custom store does not keep them.
var defaultCodes = map[wire.Kinds]notify.Code{wire.Stored: notify.Set, wire.Deleted: notify.Del,
	wire.Moved: notify.RenameFrom, wire.Expired: notify.Expired, wire.Evicted: notify.Evicted}

// kindsFor returns the kinds of events that the server must watch in order to send the notification code. It returns 0
// if n does not select that notification.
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

// defaultClasses returns the flags of notify-keyspace-events that select code, a value of defaultCodes. An event
// without codes does not say which type of key was written, so the flag of any type selects such a write.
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

// notifications returns the messages that report e, an event of a key. Each of its notifications makes two messages:
// one on the __keyspace@ channel and one on the __keyevent@ channel.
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
	// add widens the topic to events of the given kinds in database db. All calls pass the same key, because a
	// subscription can select keys only if its name includes one database number.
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

// mayMatch reports whether the subscription s may match channel. It returns true for a long pattern without trying it.
// The caller tries hundreds of channels, and each match could be slow.
func (s *subscription) mayMatch(channel string) bool {
	const maxTried = 64
	if s.class == patternClass && len(s.name) > maxTried {
		return true
	}
	matched, decided := s.matches(channel)
	return matched || !decided
}

// notifySetting names the Redis setting that selects notifications. It does not apply to names that start with
// notificationPrefix, whose notifications would otherwise stop if a client moved to another or a restarted server.
const notifySetting = "notify-keyspace-events"

// defaultNotifications holds the notifications that a subscription gets if its name starts with notificationPrefix.
// CONFIG GET reports them as the value of notify-keyspace-events until a client changes that setting.
const defaultNotifications notifySelection = classFlags + "KE"

// parseNotifyFlags returns the flags in a value of notifySetting, each once and with "A" expanded. The boolean is false
// if the value is invalid.
func parseNotifyFlags(value string) (flags notifySelection, valid bool) {
	const all = classFlags + "nKEm" // in the order in which Redis reports them
	for _, flag := range all {
		isImplied := strings.Contains(value, "A") && strings.ContainsRune(classFlags, flag)
		if isImplied || strings.ContainsRune(value, flag) {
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
