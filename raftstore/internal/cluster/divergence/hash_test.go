package divergence

import (
	"fmt"
	"maps"
	"testing"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/state"
)

type texts = map[serverid.ID]string

// from returns list as the responses of n2, n3 and so on.
func from(list ...response) map[serverid.ID]response {
	answers := make(map[serverid.ID]response)
	for i, a := range list {
		answers[serverid.ID(fmt.Sprint("n", i+2))] = a
	}
	return answers
}

func hashAt(index, hash uint64) response {
	return response{Checkpoint: state.Checkpoint{Index: index, Hash: hash}}
}

func TestHashFindings(t *testing.T) {
	// This node has applied entry 30, and remembers its hashes from entry 10 on. Each hash is 100 plus the index.
	checkpoint := func(index uint64) state.Checkpoint {
		if index < 10 {
			return state.Checkpoint{Index: index}
		}
		return state.Checkpoint{Index: min(index, 30), Hash: 100 + min(index, 30)}
	}
	const differ = "the running hashes of n1 and "
	for _, c := range []struct {
		name    string
		answers map[serverid.ID]response
		want    texts
		first   state.Checkpoint
	}{
		{"all agree", from(hashAt(30, 130), hashAt(20, 120)), texts{"n2": "", "n3": ""}, state.Checkpoint{}},
		{"a member is ahead", from(hashAt(31, 131)), nil, state.Checkpoint{}},
		{"a member is too far behind", from(hashAt(9, 109)), nil, state.Checkpoint{}},
		{"a member has no hash", from(hashAt(30, 0)), nil, state.Checkpoint{}},
		{"one differs", from(hashAt(30, 7), hashAt(20, 120)),
			texts{"n2": differ + "n2 differ at log index 30", "n3": ""}, checkpoint(30)},
		{"two differ", from(hashAt(30, 7), hashAt(20, 8)),
			texts{"n2": differ + "n2 differ at log index 30", "n3": differ + "n3 differ at log index 20"},
			checkpoint(20)},
	} {
		if got, first := hashFindings("n1", checkpoint, c.answers); !maps.Equal(got, c.want) || first != c.first {
			t.Errorf("%s: got %q and %v, want %q and %v", c.name, got, first, c.want, c.first)
		}
	}
}

func TestDecideByHashes(t *testing.T) {
	const stop = "up to log index 20 it has applied other entries than the majority (n2, n3)"
	own, other := hashAt(20, 1), hashAt(20, 2)
	for _, c := range []struct {
		name, roles string
		answers     map[serverid.ID]response
		want        string
	}{
		{"a majority differs", "vvv", from(other, other), stop},
		{"a majority differs from a nonvoter", "nvvv", from(other, other, own), stop},
		{"a majority agrees", "vvvvv", from(own, own, own, other), ""},
		{"a minority differs", "vvv", from(other, own), ""},
		{"the only response differs", "vvv", from(other), ""},
		{"half differ", "vvvv", from(other, other, own), ""},
		{"nonvoters differ", "vvnn", from(other, other, other), ""},
		{"all differ from each other", "vvv", from(other, hashAt(20, 3)), ""},
		{"a majority lags", "vvv", from(hashAt(19, 2), hashAt(19, 2)), ""},
		{"a majority has no hash", "vvv", from(hashAt(20, 0), hashAt(20, 0)), ""},
	} {
		if got := decideByHashes(own.Checkpoint, members(c.roles), c.answers); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestDecideByDigests(t *testing.T) {
	digest := func(marker string, index, digest uint64) response {
		result := &state.AuditResult{Index: index, Digest: digest}
		return response{Audit: auditStatus{Marker: []byte(marker), Result: result}}
	}
	const (
		n2   = "the contents of n1 and n2 differ at log index 20"
		n3   = "the contents of n1 and n3 differ at log index 20"
		stop = "dc_admin verify found that its contents at log index 20 differ from those of the majority (n2, n3)"
	)
	own, other := digest("a", 20, 1), digest("a", 20, 2)
	unfinished := response{Audit: auditStatus{Marker: []byte("a")}}
	for _, c := range []struct {
		name, roles string
		answers     map[serverid.ID]response
		want        texts
		reason      string
	}{
		{"all agree", "vvv", from(own, own), texts{"n2": "", "n3": ""}, ""},
		{"a majority differs", "vvv", from(other, other), texts{"n2": n2, "n3": n3}, stop},
		{"a minority differs", "vvv", from(other, own), texts{"n2": n2, "n3": ""}, ""},
		{"a voter and a nonvoter differ", "vvn", from(other, other), texts{"n2": n2, "n3": n3}, ""},
		{"all differ from each other", "vvv", from(other, digest("a", 20, 3)), texts{"n2": n2, "n3": n3}, ""},
		{"one digest is of another verification", "vvv", from(other, digest("b", 20, 2)), texts{"n2": n2}, ""},
		{"one digest is of another log index", "vvv", from(other, digest("a", 21, 2)), texts{"n2": n2}, ""},
		{"one digest is missing", "vvv", from(other, unfinished), texts{"n2": n2}, ""},
	} {
		got, reason := decideByDigests("n1", own.Audit, members(c.roles), c.answers)
		if !maps.Equal(got, c.want) || reason != c.reason {
			t.Errorf("%s: got %q and %q, want %q and %q", c.name, got, reason, c.want, c.reason)
		}
	}
}
