package sealer

import (
	"fmt"
	"log/slog"

	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/raftstore/internal/state"
)

// A ringOwner tells package seal which key rings the stored items need, so that a replaced key file loses none of them.
type ringOwner struct {
	state  *state.Machine
	logger *slog.Logger
}

// NeedsRing implements [seal.Owner].
func (o ringOwner) NeedsRing(id seal.RingID) bool { return o.state.NeedsRing(id) }

// OnRingWrittenBack implements [seal.Owner].
func (o ringOwner) OnRingWrittenBack(id seal.RingID) {
	o.logger.Warn("wrote a key ring back to the seal key file, because stored items still need it: "+
		"if a tool delivers the file, give that tool a current copy", "ring", id)
}

// saveNeededRings makes sure that the key file has the rings that the stored items need. If it cannot, it logs the
// problem once, and records it for Status.
func (s *Sealer) saveNeededRings() {
	problem := ""
	if unsaved, err := s.keys.SaveNeeded(); err != nil {
		var rings []string
		for _, id := range unsaved {
			rings = append(rings, id.String())
		}
		problem = fmt.Sprintf("a restart of %s would lose %s, which stored items need (%v): "+
			"put the current key file back before you restart any node", s.Name, describeRings(rings), err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch problem {
	case s.unsaved:
	case "":
		s.Logger.Info("the seal key file has all needed key rings again")
	default:
		s.Logger.Error("the seal key file lacks a needed key ring", "problem", problem)
	}
	s.unsaved = problem
}

// unsavedRings describes the needed rings that the key file lacks, or returns "" if there are none.
func (s *Sealer) unsavedRings() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unsaved
}
