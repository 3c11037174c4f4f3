package resp_test

import (
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
)

// TestLeadersLimitsCauseNoRefusal forwards scripts to a leader that has less memory than they need. Their sender has
// enough memory, so its client must get the ordinary reply, even from a script that catches errors.
func TestLeadersLimitsCauseNoRefusal(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		r := newForwardingRig(t, forwardingProxy)
		// The newest server on a node executes the forwarded commands.
		small, err := resp.New(resp.Config{Store: r.cluster.Leader().Store, Limits: resp.Limits{MaxUntaken: 256 << 10}})
		testutil.OK(t, err)
		fronttest.Host(t, small)
		c := r.dial("SETRANGE large 499999 x")
		for _, script := range []string{"return #string.rep('x', 500000)", "return #redis.pcall('GET', 'large')"} {
			before := r.forwarded()
			c.eval(script, "k", ":500000")
			if r.forwarded() == before {
				t.Errorf("%q was not forwarded", script)
			}
		}
	})
}
