package snoop

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/routing/forward"
	"github.com/distcache/distcache/internal/routing/lease"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// An exchange is a request and its response, indexed by direction.
type exchange [2]wire.Message

// recordedExchanges returns the requests in the named testdata file that have a response.
func recordedExchanges(t *testing.T, file string) (all []exchange) {
	text, err := os.ReadFile(filepath.Join("testdata", file))
	testutil.OK(t, err)
	streams := make(map[string][]byte) // The key is the connection and the direction, such as "1>".
	var conns []string
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		switch {
		case len(words) == 0 || words[0] == "#":
		case words[2] == "open":
			conns = append(conns, words[1])
		case words[2] == ">" || words[2] == "<":
			name := words[1] + words[2]
			streams[name] = append(streams[name], recorded(t, words[3:])...)
		}
	}
	for _, conn := range conns {
		requests := messagesIn(streams[conn+">"], wire.Requests)
		for _, response := range messagesIn(streams[conn+"<"], wire.Responses) {
			i := slices.IndexFunc(requests, func(m wire.Message) bool { return m.UID == response.UID })
			if i >= 0 {
				all = append(all, exchange{requests[i], response})
			}
		}
	}
	return all
}

// messagesIn returns the messages in one direction of a connection.
func messagesIn(stream []byte, rules wire.Rules) (all []wire.Message) {
	r := wire.NewReader(bytes.NewReader(stream), rules.WithState())
	for {
		var m wire.Message
		if r.Read(&m) != nil {
			return all
		}
		m.Payload = bytes.Clone(m.Payload)
		all = append(all, m)
	}
}

// sampleExchanges returns every kind of message. It fails the test if an operation has no sample.
func sampleExchanges(t *testing.T) []exchange {
	// These commands differ in how their keys are found.
	all := []exchange{
		executeExchange(forwardedCommand(3, "MSET a 1 b 2", "XGROUP CREATE log g 0")),
		executeExchange(forwardedCommand(0, "EVALSHA 0 1 lock 1"), forwardedCommand(0, "SORT a LIMIT 0 1 STORE b")),
		executeExchange(forwardedCommand(0, "XREADGROUP GROUP g c COUNT 1 STREAMS a b > >")),
	}
	var poll exchange
	renewal := lease.Renewal{Holder: 1, Renewed: true, Recalls: []lease.ID{lease.Whole(1)}}
	poll[toServer] = wire.Message{Op: lease.OpLease, Payload: lease.Poll{Renew: true}.Append(nil)}
	poll[toClient] = wire.Message{Op: lease.OpLease, Response: true, Payload: renewal.Append([]byte{byte(wire.OK)})}
	all = append(all, poll)
	for _, name := range []string{"conversation", "state", "proxy", "watch", "witness"} {
		all = append(all, recordedExchanges(t, name+".rec")...)
	}
	covered := make(map[wire.Op]bool)
	for _, e := range all {
		request := &message{Header: wire.Header{Op: e[toServer].Op}, payload: e[toServer].Payload}
		wrapped, err := new(messageLine).unwrap(request)
		testutil.OK(t, err)
		covered[request.Op], covered[wrapped.Op] = true, true
	}
	rules := wire.Requests.WithState()
	for n := range 1 << 16 {
		if op := wire.Op(n); rules.Check(op, 0) == nil && !covered[op] {
			t.Errorf("testdata has no request with the operation %#04x (%s)", n, op)
		}
	}
	return all
}

// executeExchange returns an EXECUTE request with the given commands, and a response that declines it.
func executeExchange(commands ...[]byte) exchange {
	request := forward.Request{Commands: commands}
	copy(request.Key[:], "secret reply key")
	once := codec.AppendOnce(nil, wire.Identity{Client: 7, Number: 1, Lowest: 1}, forward.OpExecute)
	response := append([]byte{byte(wire.OK)}, forward.Response{Outcome: forward.Declined}.Encode()...)
	return exchange{
		toServer: {UID: 1, Op: codec.OpOnce, Payload: append(once, request.Encode()...)},
		toClient: {Response: true, UID: 1, Op: codec.OpOnce, Payload: response},
	}
}

// isFiller reports whether b[i] lies in the middle of a long run of one byte, such as a large value.
func isFiller(b []byte, i int) bool {
	const margin = 16
	if i < margin || i+margin > len(b) {
		return false
	}
	return bytes.Count(b[i-margin:i+margin], b[i:i+1]) == 2*margin
}

// mutations returns the encodings of variants of m. Each byte of the frames is given several other values, and the
// payload is cut at each length.
func mutations(m wire.Message, random *rand.Rand) (all [][]byte) {
	encoded := wire.AppendMessage(nil, &m)
	for i, b := range encoded {
		if isFiller(encoded, i) {
			continue
		}
		for _, other := range []byte{0, 0xff, b + 1, b ^ 1<<random.IntN(8), byte(random.Uint32())} {
			if other != b {
				changed := bytes.Clone(encoded)
				changed[i] = other
				all = append(all, changed)
			}
		}
	}
	for size := range m.Payload {
		if !isFiller(m.Payload, size) {
			cut := m
			cut.Payload = m.Payload[:size]
			all = append(all, wire.AppendMessage(nil, &cut))
		}
	}
	return all
}

// TestChangedBytes changes each byte of every kind of message. In every output format, the tracer must not panic, and
// must report the request and the response, as messages or as malformed.
func TestChangedBytes(t *testing.T) {
	testutil.Large(t)
	samples := sampleExchanges(t)
	for name, cfg := range map[string]Config{
		"text":           {Format: Text},
		"colour, data":   {Format: Text, Colour: true, Data: true},
		"json":           {Format: JSON},
		"json with data": {Format: JSON, Data: true},
	} {
		t.Run(name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 2))
			tally := newTally(time.Time{})
			for _, e := range samples {
				traceMutations(t, &cfg, tally, e, random)
			}
			checkOutput(t, &cfg, string(cfg.append(nil, tally.whole(time.Time{}))))
		})
	}
}

// traceMutations traces each variant of the exchange e on a connection of its own, and checks the output.
func traceMutations(t *testing.T, cfg *Config, tally *tally, e exchange, random *rand.Rand) {
	var out bytes.Buffer
	queue := newQueue(&out, 1<<30, notice, failOnOutputError(t))
	var streams [2][]byte
	defer func() {
		if cause := recover(); cause != nil {
			t.Errorf("panic with the request %x and the response %x", streams[toServer], streams[toClient])
			panic(cause)
		}
	}()
	for changed := range e {
		streams = [2][]byte{wire.AppendMessage(nil, &e[toServer]), wire.AppendMessage(nil, &e[toClient])}
		for _, streams[changed] = range mutations(e[changed], random) {
			w := newConnTracer(cfg, queue, tally, 1, time.Time{})
			for _, dir := range []direction{toServer, toClient} {
				w.bytes(dir, streams[dir], time.Time{})
				w.end(dir, time.Time{})
				if w.messages[dir] == 0 && !w.faultReported[dir] {
					t.Errorf("no line for %x", streams[dir])
				}
			}
			w.closed("by the client", time.Time{})
		}
	}
	queue.close(testutil.Timeout)
	checkOutput(t, cfg, out.String())
}

// checkOutput checks that each line of the output is valid in its format.
func checkOutput(t *testing.T, cfg *Config, output string) {
	for line := range strings.Lines(output) {
		isValid := json.Valid([]byte(line))
		if cfg.Format == Text {
			isValid = cfg.Colour || !strings.Contains(line, "\x1b")
		}
		if !isValid {
			t.Fatalf("invalid line %q", line)
		}
	}
}

// TestEveryOperationHasASample runs the check of sampleExchanges among the quick tests.
func TestEveryOperationHasASample(t *testing.T) { sampleExchanges(t) }
