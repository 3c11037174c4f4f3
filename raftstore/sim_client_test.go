package raftstore

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/testkit/lincheck"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// What clients do: each makes a call at a time, on one of a few ids, all of which are left for new ones after a while,
// so that the story of an id is short.
const (
	simClients     = 6
	simIDs         = 6 // in use at a time
	simCallsPerID  = 40
	simCallTimeout = 150 * time.Millisecond // how long a client waits
	// a session may end so long before its end: as much as a clock's answer takes, see peers.clock
	simEarly = 40 * time.Millisecond
	// a session may be returned for so long after its end: a tenth of what is promised
	simLate = 100 * time.Millisecond
)

// A clientHistory is what the clients did and heard.
type clientHistory struct {
	s      *sim
	values atomic.Uint64

	mu     sync.Mutex
	ops    map[int][]lincheck.Op // by id
	global []globalOp
	slots  [simIDs]int    // the ids in use
	begun  map[int]int    // calls
	seen   map[int]uint64 // the version of a record that somebody heard of last
	next   int
}

func newHistory(s *sim) *clientHistory {
	h := &clientHistory{s: s, ops: map[int][]lincheck.Op{}, begun: map[int]int{}, seen: map[int]uint64{}}
	for i := range h.slots {
		h.slots[i], h.next = h.next, h.next+1
	}
	return h
}

// choose gives the id of a slot, a new one when enough was done with the one before.
func (h *clientHistory) idForSlot(slot int) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	id := h.slots[slot]
	h.begun[id]++
	if h.begun[id] >= simCallsPerID {
		h.slots[slot], h.next = h.next, h.next+1
	}
	return id
}

// client makes calls until ctx ends.
func (h *clientHistory) client(ctx context.Context, number int) {
	rng, known := rand.New(rand.NewPCG(h.s.seed, uint64(number))), simClientSession{}
	for ctx.Err() == nil {
		slot, what, where, pause := rng.IntN(simIDs), rng.IntN(10), rng.IntN(1<<16), rng.IntN(4)
		timeout := time.Hour
		if rng.IntN(2) == 0 {
			timeout = time.Duration(30+rng.IntN(200)) * time.Millisecond
		}
		size, cond := 8+rng.IntN(120), rng.IntN(8)
		time.Sleep(time.Duration(pause) * time.Millisecond)
		p := h.s.nodes[where%len(h.s.nodes)].running()
		for i := range h.s.nodes {
			if p == nil {
				p = h.s.nodes[(where+i)%len(h.s.nodes)].running()
			}
		}
		if p == nil {
			continue
		}
		o := lincheck.Op{Kind: wire.OpGet, Timeout: timeout, By: fmt.Sprintf("c%d %s", number, p.who)}
		switch {
		case what < 4:
			o.Kind = wire.OpAdd
		case what < 6:
			o.Kind = wire.OpRemove
		case what < 7:
			o.Kind = wire.OpHave
		}
		id := h.idForSlot(slot)
		if isRecord(id) {
			o.Kind, o.Cond = lincheck.RecordKind(what), lincheck.RecordCondition(cond, h.latestVersion(id))
			o.Keep = o.Kind == wire.OpStore && size%3 == 0
		}
		switch {
		case size%2 == 0 && (o.Kind == wire.OpRemove || o.Kind == wire.OpErase):
			h.doList(p, id, o, 2+size%5)
		case size%3 == 0 && o.Kind != wire.OpGet && o.Kind != wire.OpHave && o.Kind != wire.OpLoad:
			h.doWithRetries(&known, p, id, o, size)
		default:
			h.do(p, id, o, size, simCallTimeout)
		}
	}
}

// doList deletes and stores a session or a record in turn, several times, in one call.
func (h *clientHistory) doList(p *process, id int, o lincheck.Op, n int) {
	ctx, cancel := context.WithTimeout(context.Background(), simCallTimeout)
	defer cancel()
	o.List, o.Call = h.values.Add(1), h.s.now()
	ops, rs := make([]lincheck.Op, n), make([]*store.Request, n)
	deletes, stores := store.Remove, store.Add
	if isRecord(id) {
		deletes, stores = store.Erase, store.Put
	}
	for i := range ops {
		ops[i], rs[i] = o, &store.Request{Op: deletes, ID: simKey(id), If: o.Cond}
		if i%2 == 1 {
			if ops[i].Kind = wire.OpAdd; isRecord(id) {
				ops[i].Kind = wire.OpStore
			}
			ops[i].Value = h.values.Add(1)
			rs[i].Op, rs[i].Timeout, rs[i].Data = stores, o.Timeout, binary.BigEndian.AppendUint64(nil, ops[i].Value)
			if rs[i].KeepExpiry = o.Keep; isRecord(id) {
				rs[i].Timeout = lincheck.RecordTimeout(o.Timeout)
			}
		}
	}
	for i, result := range p.Change(ctx, rs) {
		ops[i].Version = result.Version
		h.record(id, ops[i], result.Err)
	}
}

func simKey(id int) []byte { return fmt.Appendf(nil, "session %d", id) }

// do makes a call and notes it.
func (h *clientHistory) do(p *process, id int, o lincheck.Op, size int, timeout time.Duration) (answered bool) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	data := h.newValue(&o, size)
	o.Call = h.s.now()
	rings := p.addedRings()
	err := o.Do(ctx, p.maybeBatched(size), simKey(id), data)
	if o.Kind == wire.OpGet && err == wire.NotOK && rings < int(h.s.rings.Load()) {
		err = wire.Disconnected // says nothing: others may have sealed it with a ring that this node has yet to get
	}
	return h.record(id, o, err)
}

// asked is the process as a listener asks it: by some numbers, a request is in a batch between two others.
func (p *process) maybeBatched(number int) store.Records {
	if number%5 >= 2 {
		return p
	}
	return store.Func(func(ctx context.Context, r *store.Request) store.Result {
		if p.Batches(r) {
			op := store.Have
			if r.Op.Changes() {
				op = store.Remove
			}
			rs := []*store.Request{{Op: op, ID: []byte("before")}, r, {Op: op, ID: []byte("behind")}}
			if result := p.Batch(ctx, rs)[1]; result.Err != store.ErrAlone {
				return result
			}
		}
		return store.Do(ctx, p, r)
	})
}

// data is what a call stores, if it does.
func (h *clientHistory) newValue(o *lincheck.Op, size int) []byte {
	if o.Kind != wire.OpAdd && o.Kind != wire.OpStore {
		return nil
	}
	o.Value = h.values.Add(1)
	return binary.BigEndian.AppendUint64(make([]byte, 0, size), o.Value)[:size]
}

// registered is a client whose writes have identities.
type simClientSession struct{ client, writes uint64 }

// doWithRetries is do of a write that is asked for at other nodes again until there is an answer, as dc_client does.
func (h *clientHistory) doWithRetries(c *simClientSession, p *process, id int, o lincheck.Op, size int) {
	data := h.newValue(&o, size)
	o.Call = h.s.now()
	var err error
	for try := 0; ; try++ {
		ctx, cancel := context.WithTimeout(context.Background(), simCallTimeout)
		if c.client == 0 {
			*c = simClientSession{}
			c.client, err = p.Register(ctx)
		}
		if err == nil {
			if try == 0 {
				c.writes++
			}
			err = o.Do(store.Once(ctx, wire.Identity{Client: c.client, Number: c.writes, Lowest: c.writes}), p,
				simKey(id), data)
		}
		cancel()
		if again := err == wire.Disconnected && c.client != 0; !again || try == 3 {
			break
		}
		if other := h.s.nodes[(int(o.Value)+try)%len(h.s.nodes)].running(); other != nil {
			p = other
		}
	}
	if err == wire.UnknownClient {
		c.client = 0
	}
	h.record(id, o, err)
}

// note records what a call has come to.
func (h *clientHistory) record(id int, o lincheck.Op, err error) (answered bool) {
	o.Ret = h.s.now()
	o.SetOutcome(err)
	if o.Kind == wire.OpLoad && o.Timeout != lincheck.Forever && strings.Contains(h.s.kinds, "weeks") {
		o.Timeout = 0 // what is left is by a clock that may be about to jump
	}
	h.s.calls.Add(1)
	if !o.Unknown {
		h.s.answered.Add(1)
	}
	h.mu.Lock()
	h.ops[id] = append(h.ops[id], o)
	h.seen[id] = max(h.seen[id], o.Version)
	h.mu.Unlock()
	return !o.Unknown
}

// check holds the story of each id against what a store may do.
func (h *clientHistory) check() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for id := range h.next {
		ops := h.opsFor(id)
		what := lincheck.Verdict(ops, h.s.early, h.s.late)
		if !h.s.results.Verdicts.Count(what) || what == "session lost" && h.s.maxBytes > 0 {
			continue
		}
		h.s.fail(what, "session %d: %s", id, lincheck.FormatHistory(ops))
	}
	if o := lincheck.CheckVersionsUnique(h.ops); o != nil {
		h.s.fail("version used twice", "%s", o)
	}
}

// readAll reads every id once through one of the nodes.
func (h *clientHistory) readAll(rng *rand.Rand, nodes []*simNode) {
	for id := range h.next {
		if p := nodes[rng.IntN(len(nodes))].running(); p != nil && h.begun[id] > 0 {
			o := lincheck.Op{Kind: wire.OpGet, By: "end " + p.who}
			if isRecord(id) {
				o.Kind = wire.OpLoad
			}
			h.do(p, id, o, 0, time.Second)
		}
	}
}
