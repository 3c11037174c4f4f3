package store

import (
	"slices"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/stagedcommit"
	"github.com/distcache/distcache/wire"
)

// This file stages the pieces of a transaction that exceeds one commit, and applies them together; see package
// stagedcommit. A piece is a string record whose value holds the encoded parts.

// stageOrExpand returns the parts to apply for a commit that may stage a piece or apply pieces.
func (m *Memory) stageOrExpand(parts []wire.Part) ([]wire.Part, error) {
	if len(parts) > 0 && stagedcommit.IsStage(&parts[0]) {
		piece := wire.Part{Do: wire.DoStore, DB: parts[0].DB, Key: parts[0].Key,
			Record: wire.Record{Timeout: parts[0].Timeout}}
		for _, p := range parts[1:] {
			if !stagedcommit.MayStage(&p) {
				return nil, wire.Corrupt
			}
			piece.Value = codec.AppendPart(piece.Value, &p)
		}
		return []wire.Part{piece}, nil
	}
	first := 0
	for first < len(parts) && parts[first].Do == wire.DoEmpty {
		first++
	}
	var staged []wire.Part
	for i := first; i < len(parts) && stagedcommit.IsApply(&parts[i]); i++ {
		piece := m.items[itemKey{parts[i].DB + 1, string(parts[i].Key)}]
		if piece == nil {
			return nil, wire.OtherVersion
		}
		for b := piece.data; len(b) > 0; {
			// A client may have stored any value under the key, so check the parts again.
			p, rest, err := codec.ParsePart(b, 0)
			switch {
			case err != nil || codec.CheckWidePart(&p) != nil || !stagedcommit.MayStage(&p):
				return nil, wire.Corrupt
			case len(staged) == stagedcommit.MaxParts:
				return nil, wire.DataRange
			}
			staged, b = append(staged, p), rest
		}
	}
	if len(staged) == 0 {
		return parts, nil
	}
	return slices.Concat(parts[:first], staged, parts[first:]), nil
}
