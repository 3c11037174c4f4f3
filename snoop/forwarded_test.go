package snoop

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/routing/forward"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// forwardedCommand encodes steps as a proxy does. Several steps form a transaction, which watches the key "guard".
func forwardedCommand(db int, steps ...string) []byte {
	var w forward.Writer
	w.Uint(1) // the sender's time
	w.Text("7.0.15")
	w.Int(wire.MaxValue)
	w.Int(db)
	w = append(w, 0, 0, 0, 0) // the flags of the connection
	isTransaction := len(steps) > 1
	if isTransaction {
		w.Int(1)
		w.Int(db)
		w.Text("guard")
		w.Uint(7)
	} else {
		w.Int(0)
	}
	w.Bool(isTransaction)
	w.Int(len(steps))
	for _, step := range steps {
		w.List(bytes.Fields([]byte(step)))
		w.Text("secret source")
	}
	return w
}

// traceExecute returns the output for an EXECUTE request with the given commands, and for a response that declines it.
func traceExecute(t *testing.T, cfg Config, commands ...[]byte) string {
	e := executeExchange(commands...)
	var out bytes.Buffer
	queue := newQueue(&out, 1<<20, notice, failOnOutputError(t))
	w := newConnTracer(&cfg, queue, newTally(time.Time{}), 1, time.Time{})
	for chunk := range slices.Chunk(wire.AppendMessage(nil, &e[toServer]), 7) {
		w.bytes(toServer, chunk, time.Time{})
	}
	w.bytes(toClient, wire.AppendMessage(nil, &e[toClient]), time.Time{})
	queue.close(testutil.Timeout)
	return out.String()
}

var sampleCommands = [][]byte{
	forwardedCommand(0, "hset cart:1secret secret "+strings.Repeat("secret", 20_000)),
	forwardedCommand(3, "MSET a secret b secret", "XGROUP CREATE log secret 0"),
	forwardedCommand(0, "EVALSHA secret 1 lock secret"),
	forwardedCommand(0, "secret secret"),
}

func TestForwardedCommandsAreShown(t *testing.T) {
	for _, format := range []string{Text, JSON} {
		got := traceExecute(t, Config{Format: format}, sampleCommands...)
		testutil.Golden(t, "execute-"+format+".golden", got)
		if strings.Contains(strings.ToLower(got), "sec") || strings.Contains(got, hex.EncodeToString([]byte("sec"))) {
			t.Errorf("the %s format shows a secret", format)
		}
	}
}

func TestIDPrefixMatchesForwardedKeys(t *testing.T) {
	filler := slices.Repeat([][]byte{forwardedCommand(0, "INCR n")}, maxShownCommands)
	manyKeys := forwardedCommand(0, "DEL"+strings.Repeat(" k", maxShownKeys)+" last")
	commands := slices.Concat(sampleCommands, [][]byte{manyKeys}, filler, [][]byte{forwardedCommand(0, "INCR end")})
	for prefix, wantLines := range map[string]int{
		"cart": 2, "guard": 2, "b": 2, "log": 2, "lock": 2, "last": 2, "end": 2, "secret": 0, "cart:2": 0,
	} {
		got := traceExecute(t, Config{IDPrefix: []byte(prefix)}, commands...)
		withID := strings.Count(got, " id="+hex.EncodeToString([]byte(prefix)))
		if withID != wantLines || strings.Count(got, "\n") != wantLines {
			t.Errorf("prefix %q: want %d lines with that ID, got\n%s", prefix, wantLines, got)
		}
		if wantLines > 0 && !strings.Contains(got, "and others") {
			t.Errorf("prefix %q: the line does not say that it omits commands", prefix)
		}
	}
}

func TestTruncatedCommandShowsNoKey(t *testing.T) {
	whole := sampleCommands[1]
	for size := range len(whole) {
		if got := traceExecute(t, Config{}, whole[:size]); strings.Count(got, " id=- ") != 2 {
			t.Errorf("with %d bytes, got\n%s", size, got)
		}
	}
}

func TestOperationsFitTheirColumn(t *testing.T) {
	for i := range operations {
		if name := opAt(i).String(); name != unknown && len(name) > opWidth {
			t.Errorf("%s is wider than its column", name)
		}
	}
}
