package proxy

import (
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/routing/witness"
)

// TestDistantProxyHasNoWitness checks that a proxy does not risk a long round trip to save a short quorum check.
func TestDistantProxyHasNoWitness(t *testing.T) {
	const quorumCheck = 500 * time.Microsecond
	for roundTrip, want := range map[time.Duration]bool{quorumCheck: true, 40 * time.Millisecond: false} {
		leader, follower := new(link), new(link)
		leader.leaderHint.Store(&codec.Guide{Self: 1})
		leader.hints.quorumCheck.add(quorumCheck)
		leader.hints.roundTrip.add(roundTrip)
		follower.leaderHint.Store(&codec.Guide{Self: 2, Better: 1})
		follower.hints.proof = witness.Proof{Term: 2, Follower: 2}
		follower.hints.roundTrip.add(roundTrip)
		p := &Proxy{timing: timingFor(DefaultTimeout), upstreams: []*upstream{{state: Ready, link: follower}}}
		p.current.Store(leader)

		p.chooseWitness()
		if _, got := p.witness.acquire(leader); got != want {
			t.Errorf("at a round trip of %v, the use of a witness is %v, want %v", roundTrip, got, want)
		}
	}
}
