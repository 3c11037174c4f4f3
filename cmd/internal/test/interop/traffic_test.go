package interop

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/routing/forward"
	"github.com/distcache/distcache/internal/routing/lease"
	"github.com/distcache/distcache/internal/routing/witness"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	wireclient "github.com/distcache/distcache/wire/client"
)

// This file tests dc_snoop and the Wireshark dissector with the traffic of real processes.

// A snoopedProxy is the chain dc_client, dc_snoop, tap, dc_server.
type snoopedProxy struct {
	testCluster
	tap               tap
	own, redis, snoop string // the addresses of the proxy's two protocols, and of dc_snoop
	outputFile        string // the output of dc_snoop
}

func newSnoopedProxy(t *testing.T) *snoopedProxy {
	at, err := procs.FreeAddresses(3)
	testutil.OK(t, err)
	s := &snoopedProxy{own: at[0], redis: at[1], snoop: at[2], outputFile: filepath.Join(t.TempDir(), "output")}
	cfg := daemons.Config{Program: []string{filepath.Join(bin, "dc_server")}, Dir: t.TempDir()}
	s.nodes, err = daemons.NewCluster(cfg, 1, "-timeout", "60s")
	testutil.OK(t, err)
	s.nodes.KillOnCleanup(t)
	s.ensureRunning(t)

	server := s.tap.listen(t, strings.TrimPrefix(s.nodes[0].Listen.String(), "IP:"))
	s.start(t, "dc_snoop", s.snoop, "-server", server, "-output", s.outputFile)
	// The proxy passes on flushes, so that the node refuses them.
	s.start(t, "dc_client", s.own, "-server", s.snoop, "-redis", s.redis, "-allow-flush", "-timeout", "60s")
	testutil.Eventually(t, "the proxy forwards commands", func() bool {
		redisCommand(s.redis, "INCR", "visits")
		return strings.Contains(s.output(t), "EXECUTE")
	})
	return s
}

// start runs a program until the test ends, and waits until it listens on the address at.
func (s *snoopedProxy) start(t *testing.T, program, at string, flags ...string) {
	p := &procs.Process{Name: program, Command: append([]string{filepath.Join(bin, program), "-listen", at}, flags...)}
	p.KillOnCleanup(t)
	testutil.OK(t, p.Start())
	testutil.Until(t, func() error {
		c, err := net.Dial("tcp", at)
		if err == nil {
			c.Close()
		}
		return err
	})
}

// output returns the complete lines that dc_snoop has printed. It fails the test if a line reports malformed traffic.
func (s *snoopedProxy) output(t *testing.T) string {
	b, err := os.ReadFile(s.outputFile)
	testutil.OK(t, err)
	text := string(b)
	text = text[:strings.LastIndex(text, "\n")+1]
	for line := range strings.Lines(text) {
		if strings.Contains(line, "MALFORMED") {
			t.Fatalf("dc_snoop printed: %s", line)
		}
	}
	return text
}

// sendOne sends one request on a new connection to the address at, and returns the response.
func sendOne(t *testing.T, at string, op wire.Op, payload []byte) []byte {
	nc, err := net.Dial("tcp", at)
	testutil.OK(t, err)
	conn := wireclient.NewConn(nc, wireclient.ConnConfig{})
	defer conn.Close()
	testutil.OK(t, conn.Learn(t.Context()))
	response, err := conn.Do(t.Context(), op, payload)
	testutil.OK(t, err)
	return response
}

// sendOwnRequests sends requests in distcache's own protocol through the proxy.
func (s *snoopedProxy) sendOwnRequests(t *testing.T) {
	output(t, filepath.Join(bin, "dc_test"), "-connect", s.own, "-ops", "100")
	output(t, filepath.Join(bin, "dc_test"), "-connect", s.own, "-ops", "100", "-state")
	key, missing := []byte("key"), []byte("missing")
	add := wire.AppendAdd(nil, key, []byte("data"), time.Minute)
	for _, m := range []wire.Message{
		{Op: wire.OpAdd, Payload: add},
		{Op: wire.OpAdd, Payload: add},
		{Op: wire.OpGet, Payload: missing},
		{Op: wire.OpHave, Payload: missing},
		{Op: wire.OpRemove, Payload: missing},
		{Op: codec.OpLoad, Payload: codec.AppendLoad(nil, missing, true)},
		{Op: codec.OpStore,
			Payload: codec.AppendStore(nil, missing, &wire.Record{}, wire.Condition{If: wire.IfPresent})},
		{Op: codec.OpErase, Payload: codec.AppendErase(nil, missing, wire.Condition{})},
		{Op: codec.OpClear},
		{Op: codec.OpChange, Payload: codec.AppendPart(nil, &wire.Part{Do: wire.DoErase, Key: missing,
			If: wire.Condition{If: wire.IfVersion, Version: 1}})},
		{Op: codec.OpCount},
		{Op: codec.OpWatch, Payload: codec.AppendWatch(nil, &codec.Watch{})},
	} {
		sendOne(t, s.own, m.Op, m.Payload)
	}
}

// sendRedisCommands sends commands through the proxy. Some have long keys, large values or paged collections, and the
// last commands find the database full.
func (s *snoopedProxy) sendRedisCommands(t *testing.T) {
	longKey, largeValue := strings.Repeat("k", wire.MaxWideKey), strings.Repeat("v", 300_000)
	largeHash := []string{"HSET", "hash"}
	for i := range 400 {
		largeHash = append(largeHash, fmt.Sprint(i), largeValue[:1000])
	}
	for _, command := range [][]string{
		{"SET", "page", largeValue, "EX", "60"}, {"GET", "page"}, {"EXPIRE", "page", "90"}, {"RENAME", "page", "moved"},
		{"SET", longKey, largeValue}, {"GET", longKey}, {"MGET", longKey, "missing"}, {"DEL", "missing"},
		largeHash, {"HGET", "hash", "1"}, {"GET", "hash"}, {"KEYS", "h*"}, {"PUBLISH", "news", "hello"}, {"FLUSHDB"},
	} {
		redisCommand(s.redis, command...)
	}
	s.admin(t, "limit", "0", "-keep", "-max-bytes", "1M")
	for i := range 4 {
		redisCommand(s.redis, "SET", fmt.Sprint("page", i), largeValue)
	}
}

// sendRareRequests sends requests directly to dc_snoop. A proxy sends the first ones only after a lost connection, or
// if a follower is near. The wrappers ONCE and PROVEN appear under their own names only if the node refuses them.
func (s *snoopedProxy) sendRareRequests(t *testing.T) {
	clientID, err := codec.ParseRegistered(sendOne(t, s.snoop, codec.OpRegister, nil))
	testutil.OK(t, err)
	id, proof := wire.Identity{Client: clientID, Number: 1, Lowest: 1}, witness.Proof{Term: 1, Follower: 1}
	sendOne(t, s.snoop, codec.OpOnce, codec.AppendOnce(nil, id, forward.OpSettle))
	sendOne(t, s.snoop, witness.OpTerm, nil)
	sendOne(t, s.snoop, lease.OpLease, lease.Poll{Renew: true}.Append(nil))
	sendOne(t, s.snoop, witness.OpProven, append(witness.AppendProven(nil, proof, wire.OpGet), "key"...))
	sendOne(t, s.snoop, witness.OpProven, witness.AppendProven(nil, proof, codec.OpClear))
	sendOne(t, s.snoop, codec.OpOnce, codec.AppendOnce(nil, id, codec.OpCount))
	// Without ONCE, a full store has another response.
	large := &wire.Record{Value: make([]byte, 300_000)}
	store := codec.AppendStore(nil, []byte("key"), large, wire.Condition{})
	sendOne(t, s.snoop, codec.OpStore, append(store, large.Value...))
}

var (
	latencyColumn   = regexp.MustCompile(` [0-9.]+ ms`)
	executeRequest  = regexp.MustCompile(`^(EXECUTE \S+) id=.* (write \d+)$`)
	executeResponse = regexp.MustCompile(`^(EXECUTE \S+) id=\S+`)
	snoopLine       = regexp.MustCompile(`(#\d+) +(->|<-) (\S+) +(uid=\d+)`)
)

// comparableMessages is like messages, but omits latencies, and the commands and keys of EXECUTE, which the dissector
// does not show.
func comparableMessages(text string) []string {
	all := messages(text)
	for i, m := range all {
		m = latencyColumn.ReplaceAllString(m, "")
		m = executeRequest.ReplaceAllString(m, "$1 $2")
		all[i] = executeResponse.ReplaceAllString(m, "$1")
	}
	return all
}

// checkContains returns an error unless each element of some has its own equal element in all.
func checkContains(all, some []string) error {
	left := make(map[string]int)
	for _, m := range all {
		left[m]++
	}
	for _, m := range some {
		if left[m]--; left[m] < 0 {
			return fmt.Errorf("no line %q", m)
		}
	}
	return nil
}

// exchanges returns the connection, operation and UID of the lines of dc_snoop that have the given direction.
func exchanges(text, arrow string) (all []string) {
	for _, m := range snoopLine.FindAllStringSubmatch(text, -1) {
		if m[2] == arrow {
			all = append(all, m[1]+" "+m[3]+" "+m[4])
		}
	}
	return all
}

// TestProxyTraffic passes every operation, with misses and refusals, through dc_snoop and the dissector. Both must name
// each operation, show each response, and agree about every message.
func TestProxyTraffic(t *testing.T) {
	needs(t, "tshark")
	t.Parallel()
	s := newSnoopedProxy(t)
	s.sendOwnRequests(t)
	s.sendRedisCommands(t)
	s.sendRareRequests(t)

	// The proxy keeps sending requests of its own. So compare one instrument's past with the other's present.
	requests := exchanges(s.output(t), "->")
	var earlier string
	testutil.Until(t, func() error {
		earlier = s.output(t)
		return checkContains(exchanges(earlier, "<-"), requests)
	})
	text, problems := dissect(t, s.tap.recorded(), twoPasses)
	if problems != nil {
		t.Fatalf("the dissector reported %q", slices.Compact(problems))
	}
	dissected := comparableMessages(text)
	responses := regexp.MustCompile(`<- .*`).FindAllString(earlier, -1)
	if err := checkContains(dissected, comparableMessages(strings.Join(responses, "\n"))); err != nil {
		t.Fatalf("the dissector differs from dc_snoop: %v", err)
	}
	testutil.Until(t, func() error { return checkContains(comparableMessages(s.output(t)), dissected) })

	wanted := []string{"ADD .* MATCHING_SESSION", "GET .* NOTOK", "HAVE .* NOTOK", "REMOVE .* NOTOK", "LOAD .* NOTOK",
		"STORE .* NOTOK", "STORE .* FULL", "STORE .* DISCONNECTED full", "ERASE .* NOTOK", "CLEAR .* NOTOK",
		"CHANGE .* VERSION", "CHANGE .* NOTOK", "EXECUTE .* executed", "SETTLE .* canceled", "GET .* witness"}
	rules := wire.Requests.WithState()
	for n := range 1 << 16 {
		if op := wire.Op(n); rules.Check(op, 0) == nil {
			wanted = append(wanted, op.String()+" ")
		}
	}
	for _, pattern := range wanted {
		if !slices.ContainsFunc(dissected, regexp.MustCompile("^"+pattern).MatchString) {
			t.Errorf("no message matches %q", pattern)
		}
	}
}

// TestPeerTraffic passes the traffic between three nodes through the dissector, from its start and from its middle.
func TestPeerTraffic(t *testing.T) {
	needs(t, "tshark")
	t.Parallel()
	var f testCluster
	var err error
	cfg := daemons.Config{Program: []string{filepath.Join(bin, "dc_server")}, Dir: t.TempDir()}
	f.nodes, err = daemons.NewCluster(cfg, 3)
	testutil.OK(t, err)
	var peers tap
	listeners, redis := make(map[*daemons.Server]string), make(map[*daemons.Server]string)
	for _, n := range f.nodes {
		listeners[n], redis[n] = n.Peer, freeEndpoints(t).redis
		n.Peer = peers.listen(t, n.Peer)
	}
	for _, n := range f.nodes {
		n.Flags("-cluster", f.nodes.Members(), "-peer", listeners[n], "-redis", redis[n], "-timeout", "60s")
	}
	f.nodes.KillOnCleanup(t)
	f.ensureRunning(t)
	useNodes := func() {
		for _, n := range f.nodes {
			redisCommand(redis[n], "SET", "page", strings.Repeat("v", 10_000))
			redisCommand(redis[n], "HINCRBY", "cart", "apples", "1")
			redisCommand(redis[n], "MGET", "page", "missing")
		}
		f.admin(t, "clients")
	}
	useNodes()
	middle := len(peers.recorded())
	useNodes()

	record := peers.recorded()
	for name, record := range map[string]string{"start": record, "middle": record[middle:]} {
		text, problems := dissect(t, record)
		if problems != nil {
			t.Errorf("from the %s, the dissector reported %q", name, slices.Compact(problems))
		}
		for _, op := range []string{"WRITE", "READALL", "CLIENTS"} {
			if !strings.Contains(text, op+" ") {
				t.Errorf("from the %s, the dissector shows no %s", name, op)
			}
		}
		if name == "start" && !strings.Contains(text, "Raft, from n") {
			t.Error("the dissector shows no Raft connection")
		}
	}
}
