package pipelines

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// The stores are filled with queues, which cannot be evicted. The pipelines' keys fit into the tenth of a limit that
// evictable records may always use. So nothing is evicted, and the results do not depend on the choice of a victim.
const (
	pipelineKeys = 16 // the number of keys that the pipelines use; half of them exist at first
	valueBytes   = 100
	queues       = 400
	queueBytes   = 11_000 // Together, the queues exceed the smallest limit that a cluster may have.

	fullKeys  = queues + pipelineKeys/2
	fullBytes = queues*queueBytes + pipelineKeys/2*valueBytes + fullKeys*int64(len("key000"))
)

// A limitKind is one way in which a store is full.
type limitKind struct {
	database raftstore.Limit // the limit of database 0
	keys     uint64          // the whole store's limit on keys
	bytes    int64           // the whole store's limit on bytes
	fullDisk bool
	inMemory bool // whether the store is a store.Memory instead of a node
}

var limitKinds = map[string]limitKind{
	"keys":               {database: raftstore.Limit{MaxKeys: fullKeys}},
	"bytes":              {database: raftstore.Limit{MaxBytes: fullBytes}},
	"lowered keys":       {database: raftstore.Limit{MaxKeys: fullKeys / 2}},
	"lowered bytes":      {database: raftstore.Limit{MaxBytes: fullBytes / 2}},
	"kept keys":          {database: raftstore.Limit{MaxKeys: fullKeys, Keep: true}},
	"kept bytes":         {database: raftstore.Limit{MaxBytes: fullBytes, Keep: true}},
	"lowered kept keys":  {database: raftstore.Limit{MaxKeys: fullKeys / 2, Keep: true}},
	"lowered kept bytes": {database: raftstore.Limit{MaxBytes: fullBytes / 2, Keep: true}},
	"cluster keys":       {keys: fullKeys},
	"cluster bytes":      {bytes: fullBytes},
	"kept cluster keys":  {database: raftstore.Limit{Keep: true}, keys: fullKeys * 5 / 4},
	"kept cluster bytes": {database: raftstore.Limit{Keep: true}, bytes: fullBytes * 5 / 4},
	"disk":               {fullDisk: true},
	"memory":             {inMemory: true, keys: fullKeys},
}

// quickLimitKinds lists the kinds that are also tested under -short.
var quickLimitKinds = []string{"keys", "lowered keys", "lowered kept bytes"}

func (k limitKind) refusesStrings() bool { return k.database.Keep || k.fullDisk }

// A route is a way in which a Redis or memcached server reaches a store.
type route func(*testing.T, store.Keyspace) store.Records

var routes = map[string]route{
	"direct": func(_ *testing.T, s store.Keyspace) store.Records {
		if m, isMemory := s.(*store.Memory); isMemory {
			return fronttest.Waiting(m) // Otherwise, commands would not form groups.
		}
		return s
	},
	"proxy": startProxy,
}

func startProxy(t *testing.T, s store.Keyspace) store.Records {
	listener, err := server.New(server.Config{Store: s})
	testutil.OK(t, err)
	network := testutil.NetworkOf(t)
	l, err := network.Listen("127.0.0.1:0")
	testutil.OK(t, err)
	testutil.Serve(t, l, listener)
	dial := func(ctx context.Context) (net.Conn, error) { return network.Dial(ctx, l.Addr().String()) }
	p, err := proxy.New(proxy.Config{Servers: []proxy.Server{{Name: "node", Dial: dial}}})
	testutil.OK(t, err)
	t.Cleanup(func() { p.Close() })
	if !p.Settle(t.Context()) {
		t.Fatal("the proxy reaches no server")
	}
	return p
}

// A site is a full store, and one client of its Redis or memcached server.
type site struct {
	t        *testing.T
	kind     limitKind
	store    store.Keyspace
	diskFull atomic.Bool
	protocol protocol
	client   fronttest.Client
	replies  *bufio.Reader
}

func newSite(t *testing.T, p protocol, kind limitKind, route route) *site {
	s := &site{t: t, kind: kind, protocol: p}
	s.open()
	s.addQueues()
	front, err := p.newServer(route(t, s.store))
	testutil.OK(t, err)
	s.client = fronttest.Host(t, front)()
	s.replies = bufio.NewReader(s.client)
	return s
}

func (s *site) open() {
	if s.kind.inMemory {
		m := store.NewMemory(int(s.kind.keys))
		s.t.Cleanup(func() { m.Close() })
		s.store = m
		return
	}
	const reserve, diskSize = 8 << 20, 1 << 30
	cfg := raftstore.Config{Sessions: s.kind.keys, MaxBytes: s.kind.bytes, DiskReserve: reserve}
	rafttest.SetDiskSpace(&cfg, func() (free, size int64) {
		if s.diskFull.Load() {
			return reserve / 4, diskSize
		}
		return diskSize / 2, diskSize
	})
	s.store = rafttest.OpenWithDatabases(s.t, cfg)
}

func (s *site) addQueues() {
	const perCommit = 50
	queue := wire.Record{Type: wire.TypeList, Value: make([]byte, 1)}
	if s.kind.bytes != 0 || s.kind.database.MaxBytes != 0 {
		queue.Value = make([]byte, queueBytes)
	}
	for first := 0; first < queues; first += perCommit {
		parts := make([]wire.Part, perCommit)
		for i := range parts {
			parts[i] = wire.Part{Do: wire.DoStore, Key: []byte(keyName(pipelineKeys + first + i)), Record: queue}
		}
		_, err := s.store.Commit(s.t.Context(), parts)
		testutil.OK(s.t, err)
	}
}

// reset stores strings under half of the pipelines' keys, and deletes the other keys.
func (s *site) reset() {
	s.setLimited(false)
	parts := make([]wire.Part, pipelineKeys)
	for i := range parts {
		parts[i] = wire.Part{Do: wire.DoErase, Key: []byte(keyName(i))}
		if i%2 == 0 {
			parts[i].Do, parts[i].Value = wire.DoStore, make([]byte, valueBytes)
		}
	}
	_, err := s.store.Commit(s.t.Context(), parts)
	testutil.OK(s.t, err)
	s.setLimited(true)
}

// setLimited applies or lifts the limits that can change while a node runs.
func (s *site) setLimited(isLimited bool) {
	if s.kind.fullDisk {
		s.diskFull.Store(isLimited)
		s.awaitDiskMeasurement()
	}
	if s.kind.database == (raftstore.Limit{}) {
		return
	}
	var limit raftstore.Limit
	if isLimited {
		limit = s.kind.database
	}
	node := s.store.(*raftstore.Store)
	testutil.OK(s.t, node.ChangeLimit(s.t.Context(), 0, func(l *raftstore.Limit) { *l = limit }))
}

// awaitDiskMeasurement waits until the node refuses a new record exactly if its disk is full.
func (s *site) awaitDiskMeasurement() {
	ctx, key := s.t.Context(), []byte("probe")
	for range 100 {
		_, err := s.store.Put(ctx, key, wire.Record{}, wire.Condition{})
		if err == nil {
			testutil.OK(s.t, s.store.Erase(ctx, key, wire.Condition{}))
		}
		if (err == store.ErrFull) == s.diskFull.Load() {
			return
		}
		synctest.Sleep(500 * time.Millisecond)
	}
	s.t.Fatal("the node has not noticed the change of its free space")
}

// send sends commands in one piece, and returns the replies.
func (s *site) send(commands string) string {
	s.client.SetDeadline(time.Now().Add(testutil.Timeout))
	s.client.Send(commands + s.protocol.ping)
	var replies strings.Builder
	for {
		line, err := s.replies.ReadString('\n')
		if err != nil {
			received := replies.String()
			s.t.Fatalf("the ping got no pong: %v; the replies end with %q", err, received[max(0, len(received)-100):])
		}
		if line == s.protocol.pong {
			return replies.String()
		}
		replies.WriteString(line)
	}
}

// contents describes the records under the pipelines' keys.
func (s *site) contents() string {
	names := make([]store.Name, pipelineKeys)
	for i := range names {
		names[i].Key = keyName(i)
	}
	records, err := s.store.Read(s.t.Context(), names, store.Values)
	testutil.OK(s.t, err)
	var text strings.Builder
	for i, r := range records {
		if r.Version != 0 {
			fmt.Fprintf(&text, "%s: %v of %d bytes, expires: %t\n", names[i].Key, r.Type, len(r.Value), r.Timeout != 0)
		}
	}
	return text.String()
}
