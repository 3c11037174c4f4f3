package raftnode

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// TestRoutineEventsLogAtDebug checks that Raft's messages about failed pre-votes and lagging followers are logged at
// debug level. They repeat often, and the Store logs what operators need to know.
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
		t.Error("a pre-vote request from a non-member was not logged")
	}
}

// TestRaftLinesHaveEachKeyOnce checks that Raft's log messages contain no duplicate keys, because most JSON parsers
// keep only the last value.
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
			t.Errorf("missing from=raft attribute: %s", line)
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

// TestRaftLogArgumentsAreFormatted checks that Raft's own types appear in a JSON log as readable text, not as structs.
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

// named is a fmt.Stringer without exported fields, like *raft.Raft.
type named struct{ name string }

func (n named) String() string { return n.name }
