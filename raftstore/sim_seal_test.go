package raftstore

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/state"
)

// seal has the nodes seal what they store, each with its copy of one key file. The administrator keeps that file.
func (s *sim) seal() {
	s.sealKey = filepath.Join(s.dir, "seal.key")
	if _, err := CreateSealKey(s.sealKey, time.Hour); err != nil {
		s.fail("simulation", "%v", err)
	}
	for _, n := range s.nodes {
		n.sealKey = filepath.Join(s.dir, n.name+".key")
		n.copyKey()
	}
}

// copyKey gives a node the rings that there are now.
func (n *simNode) copyKey() {
	b, err := os.ReadFile(n.s.sealKey)
	if err == nil {
		err = os.WriteFile(n.sealKey+".copy", b, 0o600)
	}
	if err == nil {
		err = os.Rename(n.sealKey+".copy", n.sealKey)
	}
	if p := n.running(); err == nil && p != nil {
		err = p.ReloadSeal()
	}
	if err != nil {
		n.s.fail("simulation", "seal key of %s: %v", n.name, err)
	}
}

// rekey adds a ring, with which records are sealed anew. The nodes get it one after the other.
func (s *sim) rekey() {
	if _, err := AddSealRing(s.sealKey, time.Hour); err != nil { // there are as many as there may be
		return
	}
	s.rings.Add(1)
	s.logf("another ring")
	for _, n := range s.nodes {
		s.later(s.randomDuration()/2, func() { s.logf("%s gets the rings", n.name); n.copyKey() })
	}
}

// addedRings is how many of the rings that rekey has added the process has.
func (p *process) addedRings() int { return max(0, len(strings.Fields(p.sealing.Rings()))-1) }

// opened is what a session or a string in a backup is for the clients of a node.
func (p *process) unseal(x *backup.Record) ([]byte, error) {
	in := state.Sessions
	if x.State {
		in = state.Records
	}
	return p.sealing.Open(in, x.ID, &state.Data{Bytes: x.Data, Sealed: x.Sealed, Type: x.Type})
}
