package sealer

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// keylessTimeout is how long a member that said it has no key counts as one without, though it does not answer:
// sealing begins for good, and one slow answer must not begin it.
const keylessTimeout = 10 * time.Second

// A decision is what follows from what a majority has said last.
type decision struct {
	seals   bool         // new data are sealed
	common  *seal.RingID // the ring that seals if all members have it; nil also while one does not answer
	keyless bool         // a member has no key
	clean   bool         // no member has session data in the clear in its files
	trouble string       // what is not well with the members' keys
}

// A watcher moves the keys on with the log's time, and compares them with those of the other members.
type watcher struct {
	*Sealer
	n       *replica.Replica
	keyless map[serverid.ID]time.Time // when members last said that they have no key
}

// Every is the time between two looks.
func (w *watcher) Interval() time.Duration {
	switch {
	case w.keys == nil:
		return 3 * w.Tick
	case w.decided.Load() == nil: // it is not known yet whether to seal
		return w.Tick / 10
	}
	return w.Tick
}

// forget moves the keys on when the log's time has left an epoch.
func (s *Sealer) advanceKeys(n *replica.Replica) {
	if s.keys == nil {
		return
	}
	stamp, _ := n.State.Clock()
	if err := s.keys.Advance(stamp); err != nil {
		s.warnLog.Warn("keys whose time is over are still in the key file", "error", err)
	}
}

// Look does what follows from the other members' rings when a majority has answered.
func (w *watcher) Observe(all probe.Results) {
	s, n := w.Sealer, w.n
	s.advanceKeys(n)
	v, own := w.collectKeys(n.ID, all, time.Now()), s.rings()
	v.seals = v.seals || s.Dir.Identity().Sealing
	if !v.majority() {
		if d := s.decided.Load(); d != nil {
			last := *d
			last.common = nil
			s.decided.Store(&last)
		}
		return
	}
	early := s.earlyRings()
	d := decision{keyless: v.keyless, clean: v.clean(), trouble: s.problems(&v, own, early)}
	if ring := v.choose(own, early); ring != "" {
		id, err := s.use(idOf(ring))
		if err != nil {
			s.Fail(err)
			return
		}
		d.seals = true
		if v.common(ring) {
			d.common = &id
		}
	}
	s.decided.Store(&d)
	if to := v.majorityRingHolder(own); to != "" && n.Leads() {
		s.Logger.Warn("this node's seal key is not that of the other members: leadership is handed over", "to", to)
		if err := s.HandOver(n.Context, to); err != nil {
			s.Logger.Warn("leadership was not handed over", "error", err)
		}
	}
}

// heard is what all members but this node, self, say of their rings.
func (w *watcher) collectKeys(self serverid.ID, all probe.Results, now time.Time) (v memberKeys) {
	before := w.keyless
	w.keyless = make(map[serverid.ID]time.Time)
	for _, m := range all {
		if m.Voter {
			v.voters++
		}
		if m.ID == self {
			v.votes = m.Voter
			continue
		}
		v.others++
		if h := m.Hello; h != nil && h.KnowsRequester() {
			rings := parseRings(h.SealedBy)
			v.responded = append(v.responded, member{m.ID.Name(), m.Voter, rings, h.SealedSince != nil})
			v.seals = v.seals || h.SealsWith != ""
			if len(rings) == 0 {
				w.keyless[m.ID] = now
			}
		} else if said, ok := before[m.ID]; ok && now.Sub(said) < keylessTimeout {
			w.keyless[m.ID] = said
		}
	}
	v.keyless = len(w.keyless) > 0
	slices.SortFunc(v.responded, func(a, b member) int { return cmp.Compare(a.name, b.name) })
	return v
}

// problems says which members' keys don't fit this node's, which lack a ring, and which rings can't seal yet. What has
// changed is logged.
func (s *Sealer) problems(v *memberKeys, own, early ringSet) string {
	var all []string
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range v.responded {
		why := describeMismatch(s.Name, own, m.name, m.rings)
		if i := slices.IndexFunc(own, func(r string) bool { return !m.rings.has(r) }); why == "" && i >= 0 {
			why = m.name + " does not have the ring " + idOf(own[i]) +
				" of the seal key: it needs a copy of the key file"
		}
		if why != "" {
			all = append(all, why)
		}
		s.logKeyProblem(m.name, why)
	}
	why := ""
	for _, r := range early {
		why = "the ring " + idOf(r) + " of the seal key can't seal yet, since the clock was ahead where it was made: " +
			"add another, and drop it"
		all = append(all, why)
	}
	s.logKeyProblem(s.Name, why)
	return strings.Join(all, "; ")
}

// maxLoggedNodes bounds the nodes of whose keys is kept what was logged.
const maxLoggedNodes = 16

// say logs what is not well with the key of another node, when that is something else than before. Called with mu held.
func (s *Sealer) logKeyProblem(node, why string) {
	before := s.logged[node]
	if before == why {
		return
	}
	if len(s.logged) >= maxLoggedNodes {
		clear(s.logged)
	}
	s.logged[node] = why
	if why != "" {
		s.Logger.Warn("something is wrong with the seal keys", "node", node, "problem", why)
	} else {
		s.Logger.Info("nothing is wrong with the seal keys any more", "node", node)
	}
}

// use has new data sealed with a ring.
func (s *Sealer) use(ring string) (id seal.RingID, err error) {
	if id, err = seal.ParseRing(ring); err != nil {
		return id, err
	}
	if !s.Dir.Identity().Sealing {
		if err := s.Dir.Change(func(id *datadir.Identity) { id.Sealing = true }); err != nil {
			return id, err
		}
		s.Logger.Info("new sessions are sealed from now on", "ring", id)
	} else if id != s.keys.Sealing() {
		s.Logger.Info("new sessions are sealed with another ring", "ring", id)
	}
	_ = s.keys.Use(id) // if it was dropped just now, the newest seals until the next look
	return id, nil
}
