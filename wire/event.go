package wire

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"
)

// Kinds is a set of event kinds. An [Event] has exactly one kind, and a [Filter] selects any number of kinds.
type Kinds uint16

// The kinds of events.
const (
	Stored    Kinds = 1 << iota // a record was created or changed, or its TTL was changed
	Deleted                     // a client deleted a record
	Moved                       // a record was deleted because it got another key or database; see Part.Moved
	Expired                     // a record was removed because its TTL had passed
	Evicted                     // a record was removed because the store was full
	Emptied                     // a flush or a restore replaced all records of a database; the event has no key
	Published                   // a message was published on a channel

	SessionAdded    // a session was added
	SessionRemoved  // a client removed a session
	SessionExpired  // a session was removed because its TTL had passed
	SessionEvicted  // a session was removed because the store was full
	SessionsEmptied // a flush or a restore replaced all sessions; the event has no key

	// Notified is the kind of an event that only carries Redis keyspace notifications; see Part.Notifications. If any
	// filter of a request selects Notified, the other events of records carry their notifications too.
	Notified

	// RecordKinds holds the kinds of all events that change records.
	RecordKinds = Stored | Deleted | Moved | Expired | Evicted | Emptied
	// SessionKinds holds the kinds of all events that concern sessions.
	SessionKinds = SessionAdded | SessionRemoved | SessionExpired | SessionEvicted | SessionsEmptied
	// AllKinds holds every kind that this release knows, except Notified.
	AllKinds = RecordKinds | Published | SessionKinds
)

var kindNames = []string{"stored", "deleted", "moved", "expired", "evicted", "emptied", "published", "session-added",
	"session-removed", "session-expired", "session-evicted", "sessions-emptied", "notified"}

// String returns the names of the kinds in k, separated by commas, such as "stored,expired".
func (k Kinds) String() string {
	var names []string
	for ; k != 0; k &= k - 1 {
		if i := bits.TrailingZeros16(uint16(k)); i < len(kindNames) {
			names = append(names, kindNames[i])
		} else {
			names = append(names, "kind-"+strconv.Itoa(i))
		}
	}
	return strings.Join(names, ",")
}

// ParseKinds parses a list of event kinds in the format of [Kinds.String].
func ParseKinds(s string) (k Kinds, err error) {
	for name := range strings.SplitSeq(s, ",") {
		i := slices.Index(kindNames, name)
		if i < 0 {
			return 0, fmt.Errorf("unknown event kind %q; the kinds are %s", name, strings.Join(kindNames, ", "))
		}
		k |= 1 << i
	}
	return k, nil
}

// A Position is a point in a store's sequence of events. It means the same on every node of a cluster.
type Position struct {
	Index  uint64 // index of the Raft log entry
	Stamp  uint64 // identifies the log up to that entry, so that a store can refuse a position from another history
	Number uint32 // number of the event within the entry, from 1; the maximum value means the end of the entry
}

// IsZero reports whether p is the zero Position, which stands for the present in a request.
func (p Position) IsZero() bool { return p == Position{} }

// Compare returns -1 if p is before q, +1 if p is after q, and otherwise 0. Both must come from the same store.
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Index, q.Index), cmp.Compare(p.Number, q.Number))
}

// String returns p in the form INDEX.NUMBER.STAMP, with the stamp in hexadecimal.
func (p Position) String() string { return fmt.Sprintf("%d.%d.%x", p.Index, p.Number, p.Stamp) }

// ParsePosition parses a position in the format of [Position.String].
func ParsePosition(s string) (p Position, err error) {
	if _, err := fmt.Sscanf(s, "%d.%d.%x", &p.Index, &p.Number, &p.Stamp); err != nil || p.String() != s {
		return Position{}, fmt.Errorf("invalid position %q; the format is INDEX.NUMBER.STAMP", s)
	}
	return p, nil
}

// An Event describes one change of a store, or one published message. It never contains the value of a record or the
// data of a session.
type Event struct {
	Position
	Kind Kinds
	DB   uint8  // database of the record or message; 0 for sessions
	Key  string // key of the record, channel of the message, or ID of the session
	Data []byte // contents of the message, or the codes of notifications (see Notified); must not be modified
}

// String describes e by its position and kind. It omits the key and the data, which may be secrets.
func (e Event) String() string { return e.Position.String() + " " + e.Kind.String() }

// AnyDB is the database number with which a [Filter] selects the records of all databases.
const AnyDB = 255

// A Filter selects events. An event matches if it meets the conditions of all fields. A watcher may have up to 256
// filters.
type Filter struct {
	Kinds  Kinds  // the kinds to select
	DB     uint8  // the database, or AnyDB; ignored for sessions
	Prefix string // the start of the key, channel or session ID; ignored for Emptied and SessionsEmptied
	Exact  bool   // whether Prefix must be the whole key
}

// MatchesAny reports whether any of the filters selects an event with the given kind, database and key.
func MatchesAny[K string | []byte](filters []Filter, kind Kinds, db uint8, key K) bool {
	for i := range filters {
		if matches(&filters[i], kind, db, key) {
			return true
		}
	}
	return false
}

func matches[K string | []byte](f *Filter, kind Kinds, db uint8, key K) bool {
	isOtherDatabase := kind&SessionKinds == 0 && f.DB != AnyDB && f.DB != db
	switch n := len(f.Prefix); {
	case f.Kinds&kind == 0, isOtherDatabase:
		return false
	case kind&(Emptied|SessionsEmptied) != 0:
		return true
	case f.Exact:
		return string(key) == f.Prefix
	default:
		return len(key) >= n && string(key[:n]) == f.Prefix
	}
}
