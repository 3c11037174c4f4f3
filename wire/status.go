package wire

import (
	"cmp"
	"strconv"
)

// A Status is the one-byte result code of a response. Every status except OK is also an error, which a store returns
// and a client receives. The connection remains usable after any status. Compare with errors.Is or ==.
type Status uint8

const (
	// OK means that the operation succeeded or, for HAVE, that the session exists.
	OK Status = 0
	// NotOK means that the session or record does not exist or has expired. In response to an ADD, it means that the
	// server refused the session, for example because its disk is full.
	NotOK Status = 1
	// Disconnected means that the request timed out or that its outcome is unknown. A write that fails with
	// Disconnected may still take effect.
	Disconnected Status = 2
	// Corrupt means that the request's payload is inconsistent, such as an ADD whose ID length leaves no bytes for
	// data.
	Corrupt Status = 100
	// MatchingSession means that an ADD, or a write with the condition IfAbsent, found an existing entry. The entry is
	// unchanged.
	MatchingSession Status = 101
	// TimeoutRange means that the timeout exceeds MaxTimeout for a session, or MaxRecordTimeout for a record.
	TimeoutRange Status = 102
	// IDRange means that a session ID or record key is empty or longer than its limit, MaxID or MaxKey.
	IDRange Status = 103
	// DataRange means that session data is empty or longer than MaxData, or that a record's value is too long.
	DataRange Status = 104
	// OtherVersion means that a conditional write failed because the record's version is not the expected version.
	OtherVersion Status = 105
	// UnknownRequest means that the server does not support the operation. A newer version may.
	UnknownRequest Status = 106
	// OtherType means that the key of a Load holds a Redis collection, such as a list, instead of a string.
	// For a transaction, it means that a [DoTouch] part was refused.
	OtherType Status = 107
	// Full means that a transaction was rejected because the store is full. Nothing was changed.
	Full Status = 108
	// UnknownClient means that the client ID in a write's [Identity] has expired after a long idle period. The write
	// was not executed, and the client must register again.
	UnknownClient Status = 109
	// Missed means that the server cannot supply all events after a watcher's [Position].
	Missed Status = 110
	// Denied means that the cluster's access rules do not allow the request, or that a watcher asked for events
	// about sessions, which this server does not reveal. The request had no effect.
	Denied Status = 111
)

// statuses maps each status to its protocol name and its error text.
var statuses = map[Status]struct{ name, text string }{
	OK:              {"OK", "ok"},
	NotOK:           {"NOTOK", "no such session"},
	Disconnected:    {"DISCONNECTED", "disconnected: no response from the cache"},
	Corrupt:         {"CORRUPT", "corrupt request"},
	MatchingSession: {"MATCHING_SESSION", "a session with that id exists"},
	TimeoutRange:    {"TIMEOUT_RANGE", "timeout out of range"},
	IDRange:         {"ID_RANGE", "session id length out of range"},
	DataRange:       {"DATA_RANGE", "session data length out of range"},
	OtherVersion:    {"VERSION", "the record has another version"},
	UnknownRequest:  {"UNKNOWN_REQUEST", "operation not supported by this server; it may need an upgrade"},
	OtherType:       {"OTHER_TYPE", "the record is of another type"},
	Full:            {"FULL", "store is full: record not stored"},
	UnknownClient:   {"UNKNOWN_CLIENT", "client session expired; register again"},
	Missed:          {"MISSED", "events were missed: the position is too old or belongs to another store"},
	Denied:          {"DENIED", "not allowed by the access rules; watching sessions also needs -watch-sessions"},
}

// Error returns a description of the status.
func (s Status) Error() string {
	return cmp.Or(statuses[s].text, "unknown status "+strconv.Itoa(int(s)))
}

// Name returns the protocol's name for the status, such as OK, NOTOK or MATCHING_SESSION, for use in tool output.
func (s Status) Name() string {
	return cmp.Or(statuses[s].name, "STATUS_"+strconv.Itoa(int(s)))
}

// Err returns nil if s is OK, and s otherwise.
func (s Status) Err() error {
	if s == OK {
		return nil
	}
	return s
}
