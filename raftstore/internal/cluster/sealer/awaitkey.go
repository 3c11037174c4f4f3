package sealer

import (
	"context"
	"slices"

	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// Running without the key file, and ending encryption
//
// A missing -seal flag is more often a mistake than a decision, and the encrypted items that reveal it soon expire. So
// each node remembers it in node.json, as a datadir.KeyState:
//
//  1. A node without a key file awaits the key if it has encrypted before, if it has only encrypted items, or if
//     another member encrypts or awaits the key.
//  2. While it awaits the key, it reports a problem, and stores nothing in plaintext, not even in a restore.
//  3. The wait ends when the node encrypts again. A key file alone is not enough, because the other members may lack
//     it.
//  4. The wait also ends when the operator flushes all records while no responding member has a key file. The other
//     members learn of that from their polls, however long they were down. A client's FLUSHALL does not count.
//
// The Raft log has none of this. A node refuses a write before it proposes it, so all members apply the same log in the
// same way, whatever their versions.

const howToEndEncryption = `to end encryption, run "dc_admin flush records" while no node has -seal`

func (s *Sealer) keyState() datadir.KeyState { return s.Dir.Identity().KeyState }

// encrypts reports whether this node has decided to encrypt new data.
func (s *Sealer) encrypts() bool {
	seals, _ := s.Seals() // An error means that it has not decided yet.
	return seals
}

// awaitsKey reports whether rule 2 applies.
func (s *Sealer) awaitsKey() bool { return s.keyState().IsMissing() && !s.encrypts() }

// noteStartWithoutKey records that the node no longer encrypts, if it did. If the node gets a key again, it learns from
// the other members when to resume.
func (s *Sealer) noteStartWithoutKey() error {
	if id := s.Dir.Identity(); id.Sealing || id.SealedSince != nil {
		err := s.Dir.Change(func(id *datadir.Identity) {
			if id.Sealing && !id.KeyState.IsMissing() {
				id.KeyState = datadir.KeyMissing
			}
			id.Sealing, id.SealedSince = false, nil
		})
		if err != nil {
			return err
		}
	}
	if s.awaitsKey() {
		s.Logger.Error("the seal key is missing: this node has encrypted its data, but was started without -seal")
	}
	return nil
}

// updateKeyState applies the rules to the latest poll of the other members.
func (w *watcher) updateKeyState(others *memberKeys) error {
	w.keyStateMu.Lock()
	defer w.keyStateMu.Unlock()
	state := w.keyState()
	switch {
	case w.encrypts():
		state = ""
	case w.HasKey(), others.seals && state.IsMissing():
	case others.seals:
		state = datadir.KeyMissing
	case others.ended && !others.anyHasKey():
		state = datadir.KeyAbandoned
	case state == "" && (others.awaitKey || w.lacksDataKey(w.n.State)):
		state = datadir.KeyMissing
	}
	return w.setKeyState(state)
}

// EndIfNoKeyFile applies rule 4. Call it after the operator has flushed all records.
func (s *Sealer) EndIfNoKeyFile(ctx context.Context) error {
	s.keyStateMu.Lock()
	defer s.keyStateMu.Unlock()
	if s.HasKey() || !s.awaitsKey() {
		return nil
	}
	hasKey := func(m probe.Result) bool { return m.Hello != nil && m.Hello.SealedBy != "" }
	if slices.ContainsFunc(s.Others.All(ctx, s.Replica()), hasKey) {
		return nil
	}
	if err := ctx.Err(); err != nil { // The members have had no time to respond.
		return err
	}
	return s.setKeyState(datadir.KeyAbandoned)
}

// setKeyState saves state if it is new. s.keyStateMu must be held.
func (s *Sealer) setKeyState(state datadir.KeyState) error {
	if state == s.keyState() {
		return nil
	}
	if err := s.Dir.Change(func(id *datadir.Identity) { id.KeyState = state }); err != nil {
		return err
	}
	if state == datadir.KeyAbandoned {
		s.Logger.Warn("encryption has ended: new data is stored in plaintext")
	}
	s.updateRefusal(s.Replica().State)
	return nil
}

// describeAwaitedKey explains rule 2 to the operator. It returns "" unless that rule applies.
func (s *Sealer) describeAwaitedKey() string {
	if !s.awaitsKey() {
		return ""
	}
	const effect = "until then, it refuses writes"
	if s.HasKey() {
		return s.Name + " cannot resume encryption until the other members have its key file; " + effect
	}
	return s.Name + " has no key file, although the cluster has encrypted its data: restart it with -seal; " +
		effect + "; " + howToEndEncryption
}
