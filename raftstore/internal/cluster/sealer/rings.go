package sealer

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
)

// Whose keys fit, and which ring seals
//
// Members ask each other once a second which rings of keys they have. Two nodes fit if they have a ring in common, or
// if neither has a key.
//
//   - A node that does not fit the leader is not taken in, and not made a voter: neither could open what the other
//     seals.
//   - A member keeps its place and its vote whatever key it has. Its log and its votes don't depend on keys, so taking
//     them away would protect nothing. It would cost the majority when sealing is turned on by restarting one node
//     after the other, or when a wrong file is copied. Such a member is named in the log and the status of both sides.
//     It does not go on leading if a majority has a ring in common that it lacks, since the leader's key decides who
//     joins.
//   - A node seals with that of its rings which the most members have, the newest of these. So a ring that is added to
//     one key file after the other seals when all have it, and not before. Only members that answer count. Records are
//     sealed anew, and old rings can be dropped, only when all members answer and have the ring: see anew.go. A ring
//     whose keys begin long after the log's time seals only if there is no other; then most ADDs fail.
//   - Sealing begins when a majority answers and no member is without a key, as far as members have answered lately.
//     Until then nodes with a key leave sessions in the clear, as they were before, so that all can read them. Once a
//     node seals, all that have a key do, and none of them stops again. Otherwise whoever starts a node without a key
//     would turn sealing off for all.
//
// A node that has just started does not know yet whether to seal. Its writes wait until a majority has answered, which
// they need anyway.

// maxRingsText bounds what a node says of its rings.
const maxRingsText = 512

// A ringSet are the rings of a node's key, each as ID:FINGERPRINT, the newest last. It is empty without a key.
type ringSet []string

// parseRings reads what a node says of its rings. One that says too much has none.
func parseRings(s string) ringSet {
	if len(s) > maxRingsText {
		return nil
	}
	return strings.Fields(s)
}

func (r ringSet) has(ring string) bool { return slices.Contains(r, ring) }

func (r ringSet) compatible(other ringSet) bool {
	return len(r) == 0 && len(other) == 0 || slices.ContainsFunc(r, other.has)
}

// idOf is the ID of a ring in a set.
func idOf(ring string) string {
	id, _, _ := strings.Cut(ring, ":")
	return id
}

// rings are the rings of this node's key.
func (s *Sealer) rings() (all ringSet) {
	if s.keys == nil {
		return nil
	}
	for _, r := range s.keys.Rings() {
		all = append(all, nameOf(r))
	}
	return all
}

func nameOf(r seal.RingInfo) string { return r.ID.String() + ":" + r.Fingerprint }

// Rings is what this node says of its key to others: see Fits.
func (s *Sealer) Rings() string { return strings.Join(s.rings(), " ") }

// Fits tells whether the key of a node that says to have these rings fits this one's.
func (s *Sealer) Compatible(rings string) bool { return s.rings().compatible(parseRings(rings)) }

// early are those of this node's rings that can't seal yet.
func (s *Sealer) earlyRings() (all ringSet) {
	clock := &s.Replica().Clock
	if s.keys == nil || !clock.HasMedian() {
		return nil
	}
	now := s.Expiry(0) + uint64(max(0, clock.Behind())/time.Millisecond) // the log's time stands while all are down
	for _, r := range s.keys.Rings() {
		if r.Early(now) {
			all = append(all, nameOf(r))
		}
	}
	return all
}

// misfit says why the keys of two nodes don't fit, and what to do about it. It is empty if they do.
func describeMismatch(a string, aHas ringSet, b string, bHas ringSet) string {
	switch {
	case aHas.compatible(bHas):
		return ""
	case len(aHas) == 0:
		return describeMismatch(b, bHas, a, aHas)
	case len(bHas) == 0:
		return fmt.Sprintf("%s has no seal key, and %s has one: %s needs a copy of that key file", b, a, b)
	}
	return fmt.Sprintf("%s has another seal key than %s, and neither opens what the other seals: "+
		"both need the same key file", b, a)
}

// Refuse refuses another node whose key does not fit this one's.
func (s *Sealer) CheckCompatible(name, rings string) error {
	if len(rings) > maxRingsText {
		return errs.Refuse("malformed request")
	}
	why := describeMismatch(s.Name, s.rings(), name, parseRings(rings))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logKeyProblem(name, why)
	if why == "" {
		return nil
	}
	return errs.OtherSeal(why)
}

// memberKeys are what a node has heard of the other members' keys.
type memberKeys struct {
	voters    int  // of the cluster, this node included if it is one
	votes     bool // this node is a voter
	others    int  // members, whether they answer or not
	seals     bool // a member seals already, perhaps this one
	responded []member

	keyless bool // a member has no key, or had none when it last answered, a moment ago
}

// A member is another one that has answered.
type member struct {
	name  string
	voter bool
	rings ringSet
	clean bool // its files have no session data in the clear
}

// having counts the members that have a ring, among the others.
func (v *memberKeys) countWithRing(ring string, onlyVoters bool) (n int) {
	for _, m := range v.responded {
		if m.rings.has(ring) && (m.voter || !onlyVoters) {
			n++
		}
	}
	return n
}

// common tells whether all other members have answered, and have a ring.
func (v *memberKeys) common(ring string) bool { return v.countWithRing(ring, false) == v.others }

// clean tells whether no member has session data in the clear in its files.
func (v *memberKeys) clean() bool {
	return !slices.ContainsFunc(v.responded, func(m member) bool { return !m.clean })
}

// majority tells whether a majority of the voters has answered.
func (v *memberKeys) majority() bool {
	n := 0
	if v.votes {
		n++
	}
	for _, m := range v.responded {
		if m.voter {
			n++
		}
	}
	return 2*n > v.voters
}

// choose gives that of this node's rings which seals; none while sessions are left in the clear. One that is early does
// only if all are.
func (v *memberKeys) choose(own, early ringSet) (ring string) {
	if !v.seals && v.keyless {
		return ""
	}
	most := -1
	for _, r := range own {
		n := v.countWithRing(r, false)
		if early.has(r) {
			n = -1
		}
		if n >= most {
			ring, most = r, n
		}
	}
	return ring
}

// outside tells whether a majority of the voters has a ring in common, and this node has none that so many have. It
// names one of them.
func (v *memberKeys) majorityRingHolder(own ringSet) (inside string) {
	for _, m := range v.responded {
		for _, r := range m.rings {
			switch n := v.countWithRing(r, true); {
			case own.has(r) && 2*(n+1) > v.voters:
				return ""
			case 2*n > v.voters && m.voter:
				inside = m.name
			}
		}
	}
	return inside
}
