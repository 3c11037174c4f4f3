package state

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

// clientSessionTTL is how long the results of a client session are kept after its last request, by the clock of the
// client sessions. It is far longer than any request may take. Requests of a process that was suspended for longer are
// refused.
const clientSessionTTL = 10 * 60 * 1000 // ms

// clientSessionStep is the most by which one entry advances that clock. Stamps jump when a leader's clock does, or when
// the next leader's clock is ahead; no client session may be forgotten for that. In an idle cluster the clock is slow.
// Still, there are never more client sessions than come with clientSessionTTL/clientSessionStep entries.
const clientSessionStep = 5 * 1000 // ms

// clientSessionSweep is how often, by that clock, old client sessions are looked for.
const clientSessionSweep = 60 * 1000 // ms

// MaxWindow bounds the requests that one client session may await: more than a node has under way and those that were
// answered while the oldest of them waits. With maxClientSessions it bounds what the records of results take, whatever
// the log has.
const MaxWindow = 1 << 18

// maxVersions bounds the versions that a client session has on record: more than a node's requests under way can have
// made. They take 16 bytes each, other results one.
const maxVersions = 1 << 13

// maxClientSessions bounds the client sessions. A process needs one, and another after each of its own failures.
const maxClientSessions = 2048

// A clientSession is the record of one process's requests (Raft thesis, section 6.3): what each was
// answered, from the lowest for which the process still waits.
type clientSession struct {
	low      uint64 // the number of the first result
	lastSeen uint64 // when, by the client sessions' clock
	dirty    bool   // changed since the last flush
	window   []byte // results from low on: 0 none yet, else 1 + status

	versions []version // that the requests in the window have made, and some before
	pruneAt  int       // the length of versions with which tidy is due, at most maxVersions
}

// A version is that of the record which a request has stored.
type version struct{ counter, version uint64 }

// recall returns the recorded result of a request. Requests outside the window are answered, not applied: below the
// window the process has received the result or given up, and none of our processes sends a request far above it.
func (s *clientSession) cachedResult(counter uint64) (entry.Result, bool) {
	if counter < s.low || counter-s.low >= MaxWindow {
		return entry.Result{Status: wire.Disconnected}, true
	}
	i := counter - s.low
	if i >= uint64(len(s.window)) || s.window[i] == 0 {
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

// tidy forgets the versions from before the window, and the older half of the others when there are too many: who asks
// for such a result again hears that it is not known. All machines do that after the same request, also those that have
// not tidied for a while.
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

// live are the versions that requests in the window have made.
func (s *clientSession) liveVersions() (list []version) {
	for _, v := range s.versions {
		if v.counter >= s.low {
			list = append(list, v)
		}
	}
	return list
}

// trim forgets the results below low.
func (s *clientSession) trim(low uint64) {
	if low <= s.low {
		return
	}
	if n := low - s.low; n < uint64(len(s.window)) {
		s.window = s.window[n:]
	} else {
		s.window = s.window[:0]
	}
	s.low = low
}

// clientSessions are the client sessions that have sent a request lately.
type clientSessions struct {
	byID    map[uint64]*clientSession
	clock   uint64   // ms
	swept   uint64   // when old ones were looked for last
	removed []uint64 // dropped since the last flush
}

func newClientSessions() *clientSessions {
	return &clientSessions{byID: make(map[uint64]*clientSession)}
}

// open makes a new client session. It returns NotOK when there is one with that number, or there are too many.
func (cs *clientSessions) open(id uint64) wire.Status {
	if cs.find(id) != nil {
		return wire.NotOK
	}
	if len(cs.byID) >= maxClientSessions {
		if cs.sweep(); len(cs.byID) >= maxClientSessions {
			return wire.NotOK
		}
	}
	cs.byID[id] = &clientSession{low: 1, lastSeen: cs.clock, dirty: true}
	return wire.OK
}

// find returns a client session, nil when it is unknown. An old client session counts as unknown even before it is
// swept: machines sweep at different times, and must give the same results.
func (cs *clientSessions) find(id uint64) *clientSession {
	if o := cs.byID[id]; o != nil && !cs.expired(o) {
		return o
	}
	return nil
}

// hear returns the client session of a request, nil when it is unknown, and records that the process is there.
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

// pass advances the clock by the time between the stamps of two entries, and drops the client sessions that are too
// old.
func (cs *clientSessions) advanceClock(ms uint64) {
	cs.clock += min(ms, clientSessionStep)
	if cs.clock < cs.swept+clientSessionSweep {
		return
	}
	cs.sweep()
}

// sweep drops the client sessions that are too old.
func (cs *clientSessions) sweep() {
	cs.swept = cs.clock
	for id, o := range cs.byID {
		if cs.expired(o) {
			delete(cs.byID, id)
			cs.removed = append(cs.removed, id)
		}
	}
}

// In the file: key 'o' and the client session's number, 9 bytes; value heard, low, then the window. With versions heard
// has the bit hasVersions, and between low and the window there are the number of versions, and for each the request's
// number and the version.
const clientSessionKeySize = 9

const hasVersions = 1 << 63

func clientSessionKey(id uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{'o'}, id)
}

func (s *clientSession) encode() []byte {
	versions := s.liveVersions()
	b := make([]byte, 0, 24+16*len(versions)+len(s.window))
	if len(versions) == 0 {
		return append(appendIntegers(b, s.lastSeen, s.low), s.window...)
	}
	b = appendIntegers(b, s.lastSeen|hasVersions, s.low, uint64(len(versions)))
	for _, v := range versions {
		b = appendIntegers(b, v.counter, v.version)
	}
	return append(b, s.window...)
}

func decodeClientSession(b []byte) (*clientSession, bool) {
	if len(b) < 16 {
		return nil, false
	}
	o := &clientSession{lastSeen: binary.BigEndian.Uint64(b), low: binary.BigEndian.Uint64(b[8:])}
	b = b[16:]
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
