package replica

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

func TestRefusedPipelineCountsOncePerCommand(t *testing.T) {
	// Each word is a refused commit, and each letter is one of its keys.
	for commits, want := range map[string]int{
		"abc a b c":         3,
		"abc b c":           2, // The command for a has added no key, and was admitted.
		"abc xy a x b y c":  5,
		"abcd ab cd":        2, // two transactions
		"ab ab ab":          3,
		"a a":               2,
		"ab a b ab a b c c": 6,
	} {
		var filter refusalFilter
		got := 0
		for keys := range strings.FieldsSeq(commits) {
			op := entry.Op{Kind: entry.Store, ID: []byte(keys)}
			if len(keys) > 1 {
				op = entry.Op{Kind: entry.Change}
				for _, key := range []byte(keys) {
					part := entry.Part{Part: wire.Part{Do: wire.DoStore, Key: []byte{key}}}
					op.Data = entry.AppendPart(op.Data, &part)
				}
			}
			if filter.isNew([]entry.Op{op}) {
				got++
			}
		}
		if got != want {
			t.Errorf("%s: counted %d refusals, want %d", commits, got, want)
		}
	}
}
