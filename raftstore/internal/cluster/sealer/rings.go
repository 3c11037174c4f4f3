package sealer

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
)

// Key compatibility and the choice of key ring
//
// Members poll each other once per second for the key rings that they have. Two nodes are compatible if they share a
// ring, or if neither has a key.
//
//  1. A node that is incompatible with the leader is neither admitted nor promoted, because neither node could decrypt
//     the other's data.
//  2. An existing member keeps its membership and its vote whatever key it has. Its log and its votes do not depend on
//     keys, so removing it would protect nothing. Removal would also cost the quorum when sealing is enabled by a
//     rolling restart, or when the wrong file is copied. Both sides report the mismatch in their log messages and
//     status.
//  3. A leader steps down if a majority shares a ring that it lacks, because the leader's key decides which nodes may
//     join.
//  4. A node seals with whichever of its rings the most reachable members have, preferring the newest. A ring that is
//     added to one key file after another is therefore used only once all members have it. A ring whose keys start long
//     after the log time is used only if there is no other, and most ADD requests then fail.
//  5. Records are resealed, and old rings can be dropped, only when all members respond and have the current ring (see
//     reseal.go).
//  6. Sealing starts when a majority responds and no member has recently reported that it has no key. Until then, nodes
//     with a key keep writing plaintext, so that every member can read the data.
//  7. Once one node seals, all nodes with a key seal, and none stops again. Otherwise starting one node without a key
//     would disable sealing for the whole cluster. The first node that seals may lose its key before the others have
//     polled it, so the stored items count as evidence too (see hasSealedItems).
//
// A node that has just started does not yet know whether to seal. Its writes wait until a majority has responded, which
// they need anyway.

// maxRingsText is the maximum length, in bytes, of the list of key rings that a peer may send.
const maxRingsText = 512

// A ringSet lists a node's encryption key rings, each as ID:FINGERPRINT, with the newest last. It is empty if the node
// has no key.
type ringSet []string

// parseRings parses a peer's space-separated list of key rings. It treats an oversized list as empty.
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

// newestSharedWith returns the newest ring of r that other has too, or "" if there is none.
func (r ringSet) newestSharedWith(other ringSet) string {
	for _, ring := range slices.Backward(r) {
		if other.has(ring) {
			return ring
		}
	}
	return ""
}

// disagreesWith reports whether two nodes prefer different ones of the rings that both have.
func (r ringSet) disagreesWith(other ringSet) bool {
	return r.newestSharedWith(other) != other.newestSharedWith(r)
}

// idOf returns the ID part of a key ring name of the form ID:FINGERPRINT.
func idOf(ring string) string {
	id, _, _ := strings.Cut(ring, ":")
	return id
}

// rings returns this node's key rings, or nil if it has no key.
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

// Rings returns this node's key rings as a space-separated list, the format that peers pass to Compatible.
func (s *Sealer) Rings() string { return strings.Join(s.rings(), " ") }

// Compatible reports whether a node with the given key rings shares a ring with this node, or neither node has a key.
func (s *Sealer) Compatible(rings string) bool { return s.rings().compatible(parseRings(rings)) }

// earlyRings returns this node's sets of encryption keys (key rings) that cannot be used yet, because they become valid
// too far in the future.
func (s *Sealer) earlyRings() (all ringSet) {
	clock := &s.Replica().Clock
	if s.keys == nil || !clock.HasMedian() {
		return nil
	}
	// Estimate the real time. The cluster's clock does not advance while all nodes are down, so add how far it lags
	// behind the voters' wall clocks.
	now := s.Expiry(0) + uint64(max(0, clock.Behind())/time.Millisecond)
	for _, r := range s.keys.Rings() {
		if r.Early(now) {
			all = append(all, nameOf(r))
		}
	}
	return all
}

// describeMismatch explains why the encryption keys of nodes a and b are incompatible, and how to fix that. It returns
// "" if they are compatible.
func describeMismatch(a string, aHas ringSet, b string, bHas ringSet) string {
	switch {
	case aHas.compatible(bHas):
		return ""
	case len(aHas) == 0:
		return describeMismatch(b, bHas, a, aHas)
	case len(bHas) == 0:
		return fmt.Sprintf("%s has no seal key, and %s has one: %s needs a copy of that key file", b, a, b)
	}
	return fmt.Sprintf("%s has a different seal key than %s, so neither can decrypt the other's data: "+
		"both need the same key file", b, a)
}

// describeDifference explains how the key file of the member m differs from that of the node self, which has the rings
// own. It returns "" if m needs no other file.
func describeDifference(self string, own ringSet, m member) string {
	if why := describeMismatch(self, own, m.name, m.rings); why != "" {
		return why
	}
	if own.disagreesWith(m.rings) {
		return fmt.Sprintf("%s prefers the ring %s, but %s prefers %s: give all nodes the key file whose last ring "+
			"should encrypt, and send SIGHUP or restart them",
			m.name, idOf(m.rings.newestSharedWith(own)), self, idOf(own.newestSharedWith(m.rings)))
	}
	for _, ring := range own {
		if !m.rings.has(ring) {
			return fmt.Sprintf("%s does not have the ring %s of the seal key: it needs a copy of the key file",
				m.name, idOf(ring))
		}
	}
	return ""
}

// CheckCompatible returns an error, and logs a warning, if the named node's key rings are incompatible with this
// node's.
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

// memberKeys summarizes the other members' encryption keys, from one round of hello responses.
type memberKeys struct {
	voters    int  // voters is the number of voters, including this node if it is one.
	votes     bool // votes is set if this node is a voter.
	others    int  // others is the number of other members, reachable or not.
	seals     bool // seals is set if any member, including this node, already encrypts new data.
	responded []member

	oneLacksKey bool // oneLacksKey is set if a member has recently reported that it has no key.
	// awaitKey is set if another member refuses plaintext, and ended if one has ended encryption; see awaitkey.go.
	awaitKey, ended bool
}

// A member describes the encryption keys of another member that responded.
type member struct {
	name  string
	voter bool
	rings ringSet
	clean bool // clean is set if the member's files contain no plaintext session data.
}

// countWithRing returns how many of the other responding members have the given key ring. If onlyVoters is set, it
// counts only voters.
func (v *memberKeys) countWithRing(ring string, onlyVoters bool) (n int) {
	for _, m := range v.responded {
		if m.rings.has(ring) && (m.voter || !onlyVoters) {
			n++
		}
	}
	return n
}

// hasSealedItems reports whether stored items are encrypted with a key ring that at least half of the voters have. own
// lists this node's rings, and items counts its items per ring ID. If hadItems is set, encrypted items have been stored
// and may have expired, so every ring counts as having items.
//
// A ring that fewer voters have does not count. If a cluster has run without its key, the first node that gets the key
// back would otherwise make all other nodes unready.
func (v *memberKeys) hasSealedItems(own ringSet, items map[string]int, hadItems bool) bool {
	rings := slices.Clone(own)
	for _, m := range v.responded {
		rings = append(rings, m.rings...)
	}
	return slices.ContainsFunc(rings, func(ring string) bool {
		holders := v.countWithRing(ring, true)
		if v.votes && own.has(ring) {
			holders++
		}
		return (hadItems || items[idOf(ring)] > 0) && 2*holders >= v.voters
	})
}

// anyHasKey reports whether another responding member has a key file.
func (v *memberKeys) anyHasKey() bool {
	return slices.ContainsFunc(v.responded, func(m member) bool { return len(m.rings) > 0 })
}

// common reports whether all other members have responded and have the given key ring.
func (v *memberKeys) common(ring string) bool { return v.countWithRing(ring, false) == v.others }

// clean reports whether the files of all responding members are free of plaintext session data.
func (v *memberKeys) clean() bool {
	return !slices.ContainsFunc(v.responded, func(m member) bool { return !m.clean })
}

// majority reports whether a majority of the voters, counting this node, has responded.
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

// choose picks the set of encryption keys (the key ring) for new data. It returns "" if data must stay unencrypted.
// Among this node's rings, given in the parameter own, it picks the ring that the most members have. A tie goes to the
// newest ring. The parameter early lists rings that are not valid yet, which are picked only as a last resort.
func (v *memberKeys) choose(own, early ringSet) (ring string) {
	if !v.seals && v.oneLacksKey {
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

// majorityRingHolder checks whether this node's encryption keys are the odd ones out. If a majority of the voters
// shares a set of keys (a key ring) that this node lacks, it returns the name of one such voter. It returns ""
// otherwise, and also whenever a majority shares one of this node's rings. The parameter own lists this node's rings.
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
