package state

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

// clientSessionLife is how long the results of a client session are kept after its last request, by the clock of the
// client sessions. It is far longer than any request may take. Requests of a process that was suspended for longer are
// refused.
const clientSessionLife = 10 * 60 * 1000 // ms

// clientSessionStep is the most by which one entry advances that clock. Stamps jump when a leader's clock does, or when
// the next leader's clock is ahead; no client session may be forgotten for that. In an idle cluster the clock is slow.
// Still, there are never more client sessions than come with clientSessionLife/clientSessionStep entries.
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
	low    uint64 // the number of the first result
	heard  uint64 // when, by the client sessions' clock
	dirty  bool   // changed since the last flush
	window []byte // results from low on: 0 none yet, else 1 + status

	versions []version // that the requests in the window have made, and some before
	tidyAt   int       // the length of versions with which tidy is due, at most maxVersions
}

// A version is that of the record which a request has stored.
type version struct{ counter, version uint64 }

// recall returns the recorded result of a request. Requests outside the window are answered, not applied: below the
// window the process has received the result or given up, and none of our processes sends a request far above it.
func (o *clientSession) recall(counter uint64) (entry.Result, bool) {
	if counter < o.low || counter-o.low >= MaxWindow {
		return entry.Result{Status: wire.Disconnected}, true
	}
	i := counter - o.low
	if i >= uint64(len(o.window)) || o.window[i] == 0 {
		return entry.Result{}, false
	}
	r := entry.Result{Status: wire.Status(o.window[i] - 1)}
	if at := slices.IndexFunc(o.versions, func(v version) bool { return v.counter == counter }); at >= 0 {
		r.Version = o.versions[at].version
	}
	return r, true
}

func (o *clientSession) record(counter uint64, r entry.Result) {
	i := counter - o.low
	for uint64(len(o.window)) <= i {
		o.window = append(o.window, 0)
	}
	o.window[i] = byte(r.Status) + 1
	if r.Version == 0 {
		return
	}
	if len(o.versions) >= o.tidyAt {
		o.tidy()
	}
	o.versions = append(o.versions, version{counter, r.Version})
}

// tidy forgets the versions from before the window, and the older half of the others when there are too many: who asks
// for such a result again hears that it is not known. All machines do that after the same request, also those that have
// not tidied for a while.
func (o *clientSession) tidy() {
	o.versions = o.live()
	if len(o.versions) >= maxVersions {
		for _, v := range o.versions[:maxVersions/2] {
			o.window[v.counter-o.low] = byte(wire.Disconnected) + 1
		}
		o.versions = slices.Clone(o.versions[maxVersions/2:])
	}
	o.tidyAt = min(2*len(o.versions)+16, maxVersions)
}

// live are the versions that requests in the window have made.
func (o *clientSession) live() (list []version) {
	for _, v := range o.versions {
		if v.counter >= o.low {
			list = append(list, v)
		}
	}
	return list
}

// trim forgets the results below low.
func (o *clientSession) trim(low uint64) {
	if low <= o.low {
		return
	}
	if n := low - o.low; n < uint64(len(o.window)) {
		o.window = o.window[n:]
	} else {
		o.window = o.window[:0]
	}
	o.low = low
}

// clientSessions are the client sessions that have sent a request lately.
type clientSessions struct {
	byID  map[uint64]*clientSession
	clock uint64   // ms
	swept uint64   // when old ones were looked for last
	dead  []uint64 // dropped since the last flush
}

func newClientSessions() *clientSessions {
	return &clientSessions{byID: make(map[uint64]*clientSession)}
}

// open makes a new client session. It returns NotOK when there is one with that number, or there are too many.
func (os *clientSessions) open(id uint64) wire.Status {
	if os.find(id) != nil {
		return wire.NotOK
	}
	if len(os.byID) >= maxClientSessions {
		if os.sweep(); len(os.byID) >= maxClientSessions {
			return wire.NotOK
		}
	}
	os.byID[id] = &clientSession{low: 1, heard: os.clock, dirty: true}
	return wire.OK
}

// find returns a client session, nil when it is unknown. An old client session counts as unknown even before it is
// swept: machines sweep at different times, and must give the same results.
func (os *clientSessions) find(id uint64) *clientSession {
	if o := os.byID[id]; o != nil && !os.old(o) {
		return o
	}
	return nil
}

// hear returns the client session of a request, nil when it is unknown, and records that the process is there.
func (os *clientSessions) hear(id entry.Identity) *clientSession {
	o := os.find(id.Origin)
	if o == nil {
		return nil
	}
	o.heard, o.dirty = os.clock, true
	o.trim(id.Low)
	return o
}

func (os *clientSessions) old(o *clientSession) bool { return o.heard+clientSessionLife < os.clock }

// pass advances the clock by the time between the stamps of two entries, and drops the client sessions that are too
// old.
func (os *clientSessions) pass(ms uint64) {
	os.clock += min(ms, clientSessionStep)
	if os.clock < os.swept+clientSessionSweep {
		return
	}
	os.sweep()
}

// sweep drops the client sessions that are too old.
func (os *clientSessions) sweep() {
	os.swept = os.clock
	for id, o := range os.byID {
		if os.old(o) {
			delete(os.byID, id)
			os.dead = append(os.dead, id)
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

func (o *clientSession) encode() []byte {
	versions := o.live()
	b := make([]byte, 0, 24+16*len(versions)+len(o.window))
	if len(versions) == 0 {
		return append(appendIntegers(b, o.heard, o.low), o.window...)
	}
	b = appendIntegers(b, o.heard|hasVersions, o.low, uint64(len(versions)))
	for _, v := range versions {
		b = appendIntegers(b, v.counter, v.version)
	}
	return append(b, o.window...)
}

func decodeClientSession(b []byte) (*clientSession, bool) {
	if len(b) < 16 {
		return nil, false
	}
	o := &clientSession{heard: binary.BigEndian.Uint64(b), low: binary.BigEndian.Uint64(b[8:])}
	b = b[16:]
	if o.heard&hasVersions != 0 {
		o.heard &^= hasVersions
		if len(b) < 8 || binary.BigEndian.Uint64(b) > uint64(len(b)-8)/16 {
			return nil, false
		}
		n := binary.BigEndian.Uint64(b)
		for b = b[8:]; n > 0; n, b = n-1, b[16:] {
			o.versions = append(o.versions, version{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])})
		}
	}
	o.window = bytes.Clone(b)
	strange := func(v version) bool { return v.counter < o.low || v.counter-o.low >= uint64(len(b)) }
	return o, len(b) <= MaxWindow && !slices.ContainsFunc(o.versions, strange)
}
