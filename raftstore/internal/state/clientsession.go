package state

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

// This file implements client sessions (Raft thesis, section 6.3), which ensure that a retried request is executed at
// most once. Each process that proposes writes opens a client session and numbers its requests. The invariants are:
//
//  1. A request's result is recorded when the request is first applied. A retry returns the recorded result.
//  2. Each request carries the lowest request number that its process still awaits. Results below that are discarded.
//  3. A request is refused, never executed, if its client session is unknown or its number is outside the window of
//     recorded results.
//  4. Client sessions expire by a clock that depends only on the Raft log, so all replicas agree on which ones exist.

// clientSessionTTL is how long a client session is kept after its last request, measured by the client session clock.
// It is far longer than any request may take. Requests from a process that was suspended for longer are refused.
const clientSessionTTL = 10 * 60 * 1000 // milliseconds

// clientSessionStep is the most that one log entry can advance the clock by which client sessions expire. Without this
// cap, a jump in the leader's clock would expire active client sessions.
//
// The cap makes the clock run slow in an idle cluster. Client sessions still cannot pile up, because each expires after
// clientSessionTTL/clientSessionStep widely spaced entries.
const clientSessionStep = 5 * 1000 // milliseconds

// clientSessionSweep is the interval, on the client session clock, between scans for expired client sessions.
const clientSessionSweep = 60 * 1000 // milliseconds

// MaxWindow is the maximum number of results that one client session keeps for answering retries. The numbers of a
// node's oldest and newest pending request must differ by less than this. The limit bounds the memory that a client
// session uses.
const MaxWindow = 1 << 18

// maxVersions limits how many write results a client session keeps for answering retries. Such a result is the version
// of the written record. The limit exceeds the number of writes that a node can have in flight. It is lower than
// MaxWindow because a version takes 16 bytes, while other results take one.
const maxVersions = 1 << 13

// maxClientSessions is the maximum number of open client sessions. Each server process needs one, and opens another
// after each failure.
const maxClientSessions = 2048

// A clientSession records the results of one server process's requests, so that retries are not executed twice (Raft
// thesis, section 6.3). Results that the process no longer awaits are discarded.
type clientSession struct {
	low uint64 // low is the number of the oldest request whose result is retained, which is window[0].
	// lastSeen is when the client session's most recent request was applied, in milliseconds on clientSessions.clock.
	lastSeen uint64
	owner    string // owner is the name of the client, if any; see owners.go.
	dirty    bool   // dirty is true if the client session has changed since the last flush.
	// window holds the results of consecutive requests, one byte each; window[0] belongs to request number s.low. A
	// byte is 0 until its request is applied, and then the request's status plus 1.
	window []byte

	// versions holds the record version that each recent write produced, so that a retry gets the same response. It may
	// still include writes whose sender no longer awaits a response.
	versions []version
	// pruneAt is the length of the versions slice at which old elements are dropped. It is at most maxVersions.
	pruneAt int

	replies storedReplies
}

// A version pairs a request number with the version of the record that the request stored.
type version struct{ counter, version uint64 }

// cachedResult returns the stored result of the request whose number is counter. It returns false if the request has
// not been executed yet.
//
// Results are stored only for a range of request numbers. A request outside that range gets wire.Disconnected and must
// not be executed. Below the range, the sender has already received the result or given up. Above it, the sender is
// faulty.
func (s *clientSession) cachedResult(counter uint64) (entry.Result, bool) {
	if counter < s.low || counter-s.low >= MaxWindow {
		return entry.Result{Status: wire.Disconnected}, true
	}
	i := counter - s.low
	if i >= uint64(len(s.window)) || s.window[i] == 0 || mutant.NoDeduplication {
		return entry.Result{}, false
	}
	r := entry.Result{Status: wire.Status(s.window[i] - 1)}
	if at := slices.IndexFunc(s.versions, func(v version) bool { return v.counter == counter }); at >= 0 {
		r.Version = s.versions[at].version
	}
	return r, true
}

func (s *clientSession) record(counter uint64, r entry.Result) {
	i := counter - s.low
	for uint64(len(s.window)) <= i {
		s.window = append(s.window, 0)
	}
	s.window[i] = byte(r.Status) + 1
	if r.Version == 0 {
		return
	}
	if len(s.versions) >= s.pruneAt {
		s.pruneVersions()
	}
	s.versions = append(s.versions, version{counter, r.Version})
}

// pruneVersions shrinks the list of record versions that is kept for answering retried writes. It drops those of writes
// whose sender no longer awaits a response. If too many remain, it also drops the older half, and a retry of such a
// write gets wire.Disconnected (outcome unknown). All replicas drop that half after the same request.
func (s *clientSession) pruneVersions() {
	s.versions = s.liveVersions()
	if len(s.versions) >= maxVersions {
		for _, v := range s.versions[:maxVersions/2] {
			s.window[v.counter-s.low] = byte(wire.Disconnected) + 1
		}
		s.versions = slices.Clone(s.versions[maxVersions/2:])
	}
	s.pruneAt = min(2*len(s.versions)+16, maxVersions)
}

// liveVersions returns the record versions created by the requests whose results are still retained.
func (s *clientSession) liveVersions() (list []version) {
	for _, v := range s.versions {
		if v.counter >= s.low {
			list = append(list, v)
		}
	}
	return list
}

// trim discards the results of requests numbered below low.
func (s *clientSession) trim(low uint64) {
	if low <= s.low {
		return
	}
	s.replies.drop(s.low, min(low, s.low+uint64(len(s.window))))
	if n := low - s.low; n < uint64(len(s.window)) {
		s.window = s.window[n:]
	} else {
		s.window = s.window[:0]
	}
	s.low = low
}

// clientSessions is the table of client sessions that have sent a request recently.
type clientSessions struct {
	byID map[uint64]*clientSession
	// clock is the time by which client sessions expire, in milliseconds. It advances only with the Raft log.
	clock   uint64
	swept   uint64   // value of clock at the last scan for expired client sessions
	removed []uint64 // IDs of the client sessions removed since the last flush
}

func newClientSessions() *clientSessions {
	return &clientSessions{byID: make(map[uint64]*clientSession)}
}

// open creates the client session id. It returns NotOK if id already exists, or if the table is full and the cluster's
// level is too low for evicting a client session.
func (cs *clientSessions) open(id uint64, owner string, clusterLevel int) wire.Status {
	if cs.find(id) != nil {
		return wire.NotOK
	}
	if len(cs.byID) >= maxClientSessions {
		cs.sweep()
	}
	if len(cs.byID) >= maxClientSessions {
		if clusterLevel < level.Owners {
			return wire.NotOK
		}
		cs.evict()
	}
	cs.byID[id] = &clientSession{low: 1, lastSeen: cs.clock, owner: owner, dirty: true}
	return wire.OK
}

// find returns the client session id, or nil if it is unknown. An expired client session counts as unknown even before
// sweep removes it, because replicas sweep at different times and must still return the same results.
func (cs *clientSessions) find(id uint64) *clientSession {
	if o := cs.byID[id]; o != nil && !cs.expired(o) {
		return o
	}
	return nil
}

// touch returns the client session that request id belongs to, or nil if it is unknown. It marks the client session as
// recently used, and discards the results of requests below id.Low.
func (cs *clientSessions) touch(id entry.Identity) *clientSession {
	o := cs.find(id.Origin)
	if o == nil {
		return nil
	}
	o.lastSeen, o.dirty = cs.clock, true
	o.trim(id.Low)
	return o
}

func (cs *clientSessions) expired(o *clientSession) bool {
	return o.lastSeen+clientSessionTTL < cs.clock
}

// advanceClock advances the clock by which client sessions expire by ms milliseconds, capped at clientSessionStep. From
// time to time it also removes the expired client sessions.
func (cs *clientSessions) advanceClock(ms uint64) {
	cs.clock += min(ms, clientSessionStep)
	if cs.clock < cs.swept+clientSessionSweep {
		return
	}
	cs.sweep()
}

// sweep removes all expired client sessions.
func (cs *clientSessions) sweep() {
	cs.swept = cs.clock
	for id, o := range cs.byID {
		if cs.expired(o) {
			cs.remove(id)
		}
	}
}

func (cs *clientSessions) remove(id uint64) {
	delete(cs.byID, id)
	cs.removed = append(cs.removed, id)
}

// clientSessionKeySize is the length of a client session's key in the meta bucket: the byte 'o' and the 8-byte ID. The
// value has this layout, with big-endian integers:
//
//	size  field
//	2+n   the owner, if any, as in a record (value.go)
//	8     lastSeen, with the bits hasReplies and hasVersions
//	8     low
//	…     replies (only with hasReplies); see storedReplies.append
//	8     number of versions n (only with hasVersions)
//	16*n  request number and record version (only with hasVersions)
//	…     window
const clientSessionKeySize = 9

const hasVersions, hasReplies = 1 << 63, 1 << 62

func clientSessionKey(id uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{'o'}, id)
}

func (s *clientSession) encode() []byte {
	versions := s.liveVersions()
	b := appendOwner(make([]byte, 0, 26+len(s.owner)+16*len(versions)+len(s.window)), s.owner)
	head := s.lastSeen
	if len(versions) > 0 {
		head |= hasVersions
	}
	if s.replies.size > 0 {
		b = s.replies.append(appendIntegers(b, head|hasReplies, s.low))
	} else {
		b = appendIntegers(b, head, s.low)
	}
	if len(versions) > 0 {
		b = appendIntegers(b, uint64(len(versions)))
	}
	for _, v := range versions {
		b = appendIntegers(b, v.counter, v.version)
	}
	return append(b, s.window...)
}

func decodeClientSession(b []byte) (*clientSession, bool) {
	owner, b := cutOwner(b) // lastSeen cannot start with ownerMark, because it is at most entry.LastStamp.
	if len(b) < 16 {
		return nil, false
	}
	o := &clientSession{lastSeen: binary.BigEndian.Uint64(b), low: binary.BigEndian.Uint64(b[8:]), owner: owner}
	b = b[16:]
	if o.lastSeen&hasReplies != 0 {
		o.lastSeen &^= hasReplies
		var ok bool
		b, ok = o.replies.parse(b)
		if !ok {
			return nil, false
		}
	}
	if o.lastSeen&hasVersions != 0 {
		o.lastSeen &^= hasVersions
		if len(b) < 8 || binary.BigEndian.Uint64(b) > uint64(len(b)-8)/16 {
			return nil, false
		}
		n := binary.BigEndian.Uint64(b)
		for b = b[8:]; n > 0; n, b = n-1, b[16:] {
			o.versions = append(o.versions, version{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])})
		}
	}
	o.window = bytes.Clone(b)
	outsideWindow := func(v version) bool { return v.counter < o.low || v.counter-o.low >= uint64(len(b)) }
	return o, len(b) <= MaxWindow && !slices.ContainsFunc(o.versions, outsideWindow)
}
