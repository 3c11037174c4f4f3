package resp

import (
	"bytes"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/engine/serve"
	"github.com/distcache/distcache/internal/routing/forward"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp/internal/command"
	"github.com/distcache/distcache/wire/store"
)

// parseStep returns the command whose words are in line.
func parseStep(t *testing.T, line string) step {
	args := bytes.Fields([]byte(line))
	cmd, refused := commandFinder().find(args)
	if refused != "" {
		t.Fatalf("%s: %s", line, refused)
	}
	return step{queued: queued{cmd, args}}
}

func TestCommandsThatNeedTheRevision(t *testing.T) {
	for line, want := range map[string]bool{
		"SET k v ifeq w": true, "HSCAN h 0 NOVALUES": true, "ZRANK z m WITHSCORE": true, "EVAL s 0": true,
		"FCALL f 0": true, "SET k v NX": false, "HSCAN h 0": false, "RPUSH l IFEQ": false, "DELIFEQ k v": false,
	} {
		st := parseStep(t, line)
		alone, inMulti := new(call), &call{transaction: &transaction{steps: []step{parseStep(t, "INCR n"), st}}}
		alone.setCommand(st.tableRow, st.args)
		if alone.needsRevision() != want || inMulti.needsRevision() != want {
			t.Errorf("%s: got %t alone and %t in MULTI", line, alone.needsRevision(), inMulti.needsRevision())
		}
	}
}

func TestLeaderAcceptsNoLaterRevision(t *testing.T) {
	for revision, want := range map[int]bool{command.Revision: true, command.Revision + 1: false} {
		var w forward.Writer
		w.Int(revision)
		r := forward.NewReader(w)
		if readRevision(r); r.Done() != want {
			t.Errorf("revision %d: accepted = %t", revision, r.Done())
		}
	}
}

// TestResultCarriesScriptTime also checks that a sender without a revision gets no field that it does not know.
func TestResultCarriesScriptTime(t *testing.T) {
	for revision, want := range []time.Duration{0, 7 * time.Millisecond} {
		atLeader := &call{forwarded: &forwardedCall{revision: revision}, scriptTime: 7 * time.Millisecond}
		atLeader.Out = []byte("+OK\r\n")
		var atSender call
		if !atSender.SetResult(atLeader.encodeResult()) || atSender.scriptTime != want {
			t.Errorf("revision %d: the sender got a script time of %v, want %v", revision, atSender.scriptTime, want)
		}
	}
}

func TestEncodingEndsWithTheRevision(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		s, err := New(Config{Store: m})
		testutil.OK(t, err)
		defer s.Close()
		for line, want := range map[string]int{"SET k v XX": 0, "SET k v IFEQ w": command.Revision} {
			c := &call{s: s, client: &clientConn{s: s, conn: new(serve.Conn)}, Settings: &s.dataSettings}
			st := parseStep(t, line)
			c.setCommand(st.tableRow, st.args)
			encoded, _ := c.Encode(false)
			r := forward.NewReader(encoded)
			readSenderState(r)
			r.Len(0) // no watched keys
			r.Bool()
			r.Len(1)
			readStep(r)
			if got := readRevision(r); got != want || !r.Done() || len(describeForwarded(encoded)) != 1 {
				t.Errorf("%s is encoded as %q, with revision %d", line, encoded, got)
			}
		}
	})
}
