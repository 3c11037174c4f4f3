package raftnode

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Failed pre-votes, which repeat as long as there is no majority, are logged at DEBUG, and so is what Raft says when a
// follower's log is shorter: the Store logs what operators need to know.
func TestRoutineEventsLogAtDebug(t *testing.T) {
	var out bytes.Buffer
	log := Logger(slog.New(slog.NewTextHandler(&out, nil)))
	log.Info("pre-vote campaign failed, waiting for election timeout", "term", 3)
	log.Warn("no known peers, aborting election")
	log.Warn("rejecting pre-vote request since we have a leader", "from", "127.0.0.1:1")
	log.Warn("rejecting pre-vote request since our last term is greater", "candidate", "127.0.0.1:1")
	log.Warn("rejecting pre-vote request since our last index is greater", "candidate", "127.0.0.1:1")
	log.Warn("failed to get previous log", "previous-index", 3, "last-index", 0, "error", raft.ErrLogNotFound)
	log.Warn("appendEntries rejected, sending older logs", "peer", raft.Server{ID: "n2/1"}, "next", 1)
	if out.Len() > 0 {
		t.Errorf("logged:\n%s", &out)
	}
	log.Warn("rejecting pre-vote request since node is not in configuration", "from", "127.0.0.1:1")
	if out.Len() == 0 {
		t.Error("that a stranger asks is not logged")
	}
}

// Of two equal keys in a JSON object most readers keep only the last.
func TestRaftLinesHaveEachKeyOnce(t *testing.T) {
	var out bytes.Buffer
	log := Logger(slog.New(slog.NewJSONHandler(&out, nil)))
	log.Warn("rejecting vote request since we have a leader", "from", "127.0.0.1:1", "leader", "127.0.0.1:2")
	log.Warn("failed to contact", "server-id", "n2", "time", "1s")
	for line := range strings.Lines(out.String()) {
		for _, key := range []string{`"from":`, `"time":`} {
			if n := strings.Count(line, key); n != 1 {
				t.Errorf("%s is there %d times: %s", key, n, line)
			}
		}
		if !strings.Contains(line, `"from":"raft"`) {
			t.Errorf("not said to be Raft's: %s", line)
		}
	}
	for _, want := range []string{
		`"raft-from":"127.0.0.1:1","leader":"127.0.0.1:2"`,
		`"server-id":"n2","raft-time":"1s"`,
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("without %s: %s", want, &out)
		}
	}
}

// A JSON log has what people read, not the fields of Raft's own types.
func TestRaftLogArgumentsAreFormatted(t *testing.T) {
	var out bytes.Buffer
	log := Logger(slog.New(slog.NewJSONHandler(&out, nil)))
	log.Warn("a line", "node", named{"Node at n1 [Leader]"}, "peer", raft.Server{ID: "n2/1", Address: "there:1"},
		"servers", hclog.Fmt("%v", []int{1, 2}), "term", 3)
	want := `"node":"Node at n1 [Leader]","peer":"n2/1","servers":"[1 2]","term":3}`
	if !strings.Contains(out.String(), want) {
		t.Errorf("without %s: %s", want, &out)
	}
}

// named is a type whose fields say nothing, as *raft.Raft is.
type named struct{ name string }

func (n named) String() string { return n.name }
