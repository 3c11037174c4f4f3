package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/lincheck"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// These constants configure the clients of the fault-injection test TestSchedules. Each client sends one request at a
// time, to one of a few active cache entries. After scheduleCalls requests an entry is replaced, so that its history
// stays short enough for the linearizability check. Entries with odd IDs are Redis keys, and entries with even IDs are
// distcache sessions.
const (
	scheduleClients = 6
	scheduleIDs     = 6
	// scheduleCalls is the number of calls on a cache entry before the clients move on to a new entry.
	scheduleCalls = 40
)

// A history runs the clients of TestSchedules and records their calls and results for the linearizability check.
type history struct {
	seed    uint64
	servers daemons.Cluster
	began   time.Time
	// The mutex named calls pauses the clients. Each client request holds a read lock, so taking the write lock stops
	// them all.
	calls sync.RWMutex

	accounts   lincheck.Accounts
	violations []string // violations describes each inconsistency that clients found in the simulated bank accounts.

	mu  sync.Mutex
	ops [][]lincheck.Op // ops holds the recorded calls for each cache entry, indexed by the entry's ID.
	// lastVersion holds the highest version of each cache entry that any client has seen, indexed by the entry's ID.
	lastVersion []uint64
	slotID      [scheduleIDs]int
	slotCalls   [scheduleIDs]int
	values      uint64
}

func newHistory(seed uint64, servers daemons.Cluster) *history {
	h := &history{seed: seed, servers: servers, began: time.Now(), accounts: lincheck.Accounts{DB: 1},
		ops: make([][]lincheck.Op, scheduleIDs), lastVersion: make([]uint64, scheduleIDs)}
	for i := range h.slotID {
		h.slotID[i] = i
	}
	return h
}

// run starts the clients. The returned function stops them and waits for them to finish.
func (h *history) run() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for i := range scheduleClients {
		wg.Go(func() { h.client(ctx, uint64(i)) })
	}
	for i := range scheduleTransferClients {
		wg.Go(func() { h.runTransferClient(ctx, uint64(i)) })
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// pauseClients waits until no client request is in flight, and blocks new requests until the returned function is
// called.
func (h *history) pauseClients() (goOn func()) {
	h.calls.Lock()
	return h.calls.Unlock
}

// choose picks the key for a client's next request. The clients use only a few keys at a time, and slot is an index
// among those keys. After scheduleCalls requests, a key is replaced by a new key.
//
// choose returns the key's ID, a unique value to write, and the highest version seen for the key.
func (h *history) choose(slot int) (id int, value, version uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.slotCalls[slot]++; h.slotCalls[slot] > scheduleCalls {
		h.slotCalls[slot], h.slotID[slot] = 1, len(h.ops)
		h.ops, h.lastVersion = append(h.ops, nil), append(h.lastVersion, 0)
	}
	h.values++
	id = h.slotID[slot]
	return id, h.values, h.lastVersion[id]
}

func isRecord(id int) bool { return id%2 == 1 }

func (h *history) client(ctx context.Context, number uint64) {
	rng := rand.New(rand.NewPCG(h.seed, 1+number))
	var conns []nodeClient
	for _, s := range h.servers {
		c, err := client.New(s.Listen.String(), client.WithTimeout(3*time.Second))
		if err != nil {
			panic(err) // the server's own address is always valid
		}
		defer c.Close()
		conns = append(conns, nodeClient{c, redisSocket(s)})
	}
	kinds := []wire.Op{wire.OpAdd, wire.OpAdd, wire.OpAdd, wire.OpRemove, wire.OpRemove, wire.OpHave, wire.OpGet,
		wire.OpGet, wire.OpGet}
	for ctx.Err() == nil {
		to, slot, wait := rng.IntN(len(conns)), rng.IntN(scheduleIDs), 1+rng.IntN(40)
		o := lincheck.Op{Kind: kinds[rng.IntN(len(kinds))], Timeout: time.Hour,
			By: fmt.Sprintf("c%d %s", number, h.servers[to].Name)}
		if rng.IntN(3) == 0 {
			o.Timeout = time.Duration(100+rng.IntN(3000)) * time.Millisecond
		}
		<-time.After(time.Duration(wait) * time.Millisecond)
		which, condition, keep, swap := rng.IntN(10), rng.IntN(8), rng.IntN(3) == 0, rng.IntN(3) == 0
		h.calls.RLock()
		id, value, version := h.choose(slot)
		if o.Value = value; isRecord(id) {
			o.Kind, o.Cond = lincheck.RecordKind(which), lincheck.RecordCondition(condition, version)
			o.Keep = keep && o.Kind == codec.OpStore
		}
		// A swap is sent as the Redis command GETSET, which has no condition and no TTL.
		if o.Swap = swap && o.Kind == codec.OpStore; o.Swap {
			o.Cond, o.Keep, o.Timeout = wire.Condition{}, false, lincheck.Forever
		}
		_ = h.do(context.Background(), conns[to], id, o)
		h.calls.RUnlock()
	}
}

// do executes the operation o on the cache entry with the given ID, and records it for the linearizability check. It
// does not record a request that was never sent, or an ADD that was refused because the disk was full.
func (h *history) do(ctx context.Context, d nodeClient, id int, o lincheck.Op) (err error) {
	key, data := fmt.Append(nil, "session ", id), binary.BigEndian.AppendUint64(nil, o.Value)
	o.Call = time.Since(h.began)
	if o.Swap {
		o.Old, err = d.swap(ctx, key, data)
	} else {
		err = o.Do(ctx, d, key, data)
	}
	o.Ret = time.Since(h.began)
	// Leave out of the history the requests that cannot have had an effect. These are requests that were never sent,
	// and ADDs that the server refused with NotOK because its disk was full.
	if errors.Is(err, client.ErrNotSent) || o.Kind == wire.OpAdd && errors.Is(err, wire.NotOK) {
		return err
	}
	o.SetOutcome(err)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops[id] = append(h.ops[id], o)
	h.lastVersion[id] = max(h.lastVersion[id], o.Version)
	return err
}

// A nodeClient talks to one node, using both the distcache protocol and the Redis protocol.
type nodeClient struct {
	*client.Client
	redis string // redis is the path of the node's Unix socket for Redis clients.
}

// swap sets key to data with the Redis command GETSET. It returns the previous value, or 0 if the key did not exist.
func (d nodeClient) swap(ctx context.Context, key, data []byte) (old uint64, err error) {
	var dialer net.Dialer
	c, err := dialer.DialContext(ctx, "unix", d.redis)
	if err != nil {
		return 0, errors.Join(client.ErrNotSent, err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(3 * time.Second))
	if _, err := fmt.Fprintf(c, "*3\r\n$6\r\nGETSET\r\n$%d\r\n%s\r\n$8\r\n%s\r\n", len(key), key, data); err != nil {
		return 0, err
	}
	answer := make([]byte, len("$8\r\n12345678\r\n"))
	n, err := io.ReadAtLeast(c, answer, len("$-1\r\n"))
	if err != nil || string(answer[:n]) == "$-1\r\n" {
		return 0, err
	}
	if _, err := io.ReadFull(c, answer[n:]); err != nil || string(answer[:4]) != "$8\r\n" {
		return 0, errors.Join(errors.New("no value"), err)
	}
	return binary.BigEndian.Uint64(answer[4:]), nil
}

// readAll reads every cache entry once, so that the history includes the final state. It spreads the reads over the
// servers.
func (h *history) readAll(ctx context.Context, t *testing.T) {
	t.Helper()
	for i, s := range h.servers {
		c := nodeClient{Client: connect(t, s)}
		for id := i; id < len(h.ops); id += len(h.servers) {
			o := lincheck.Op{Kind: wire.OpGet, By: "end " + s.Name}
			if isRecord(id) {
				o.Kind = codec.OpLoad
			}
			err := retryDisconnected(func() error { return h.do(ctx, c, id, o) })
			if !errors.Is(err, wire.NotOK) {
				testutil.OK(t, err)
			}
		}
	}
}

// check examines the recorded client requests and passes each violation to the given callback. There are three kinds of
// violation: a non-linearizable history of one key, a duplicate version number, and an inconsistent account balance. It
// returns the total number of requests, and how many of them have an unknown outcome.
func (h *history) check(verdicts *lincheck.Tally, broken func(what string, ops []lincheck.Op)) (calls, unknown int) {
	byID := map[int][]lincheck.Op{}
	for id, ops := range h.ops {
		byID[id] = ops
		if what := lincheck.Verdict(ops, scheduleEarly, scheduleLate); verdicts.Count(what) {
			broken(what, ops)
		}
		for _, o := range ops {
			calls++
			if o.Unknown {
				unknown++
			}
		}
	}
	if err := lincheck.CheckVersionsUnique(byID); err != nil {
		broken(err.Error(), nil)
	}
	for _, w := range h.violations {
		broken(w, nil)
	}
	return calls, unknown
}
