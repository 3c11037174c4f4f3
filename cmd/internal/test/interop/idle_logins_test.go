package interop

import (
	"fmt"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

const (
	idleLimit      = 10_000 // idleLimit is the cluster's limit in TestIdleLogins.
	botsPerStep    = idleLimit / 20
	usersPerCohort = 100
	maxVisits      = 5
)

// TestIdleLogins prints how many sessions bots can create in a full cluster before idle users are logged out, for
// docs/capacity.md. A cohort is the users that have made the same number of visits.
func TestIdleLogins(t *testing.T) {
	needs(t)
	proxy := newLimitedCluster(t, idleLimit).places[0].redis
	site := idleSite{t: t, conn: workload.NewConn(testutil.Dial(t, "tcp", proxy), testutil.Timeout)}
	for range idleLimit / botsPerStep {
		site.addBots()
	}
	for first := maxVisits; first > 0; first-- { // All cohorts make their last visit in the last round.
		site.addBots()
		for visits := first; visits <= maxVisits; visits++ {
			site.writeSessions(fmt.Sprint("user", visits), usersPerCohort)
		}
	}
	losses := make(map[int][]float64) // for each cohort, the size of the flood at each logout, in limits
	for bots := botsPerStep; bots <= 8*idleLimit; bots += botsPerStep {
		site.addBots()
		left, err := site.conn.Do("KEYS", "user*") // Unlike a read, KEYS does not count as a use.
		testutil.OK(t, err)
		for visits := 1; visits <= maxVisits; visits++ {
			lost := usersPerCohort - strings.Count(left, fmt.Sprint("user", visits))
			for len(losses[visits]) < lost {
				losses[visits] = append(losses[visits], float64(bots)/idleLimit)
			}
		}
	}
	for visits := 1; visits <= maxVisits; visits++ {
		at := losses[visits]
		if len(at) < usersPerCohort {
			t.Fatalf("%d visits: only %d of %d idle users were evicted", visits, len(at), usersPerCohort)
		}
		median := at[len(at)/2]
		t.Logf("%d visits: the first logout at %.2f times the limit, half at %.2f, the last at %.2f",
			visits, at[0], median, at[len(at)-1])
		if want := 0.8 * float64(min(visits, 4)); median < want {
			t.Errorf("%d visits: half of the users were logged out before %.1f times the limit", visits, want)
		}
	}
}

// An idleSite writes sessions with PHP's default TTL.
type idleSite struct {
	t     *testing.T
	conn  *workload.Conn
	steps int
}

func (s *idleSite) addBots() {
	s.steps++
	s.writeSessions(fmt.Sprint("bot", s.steps), botsPerStep)
}

// writeSessions creates or rewrites n sessions whose keys start with prefix.
func (s *idleSite) writeSessions(prefix string, n int) {
	var commands [][]string
	for i := range n {
		commands = append(commands, []string{"SETEX", fmt.Sprint(prefix, ":", i), "1440", "session"})
	}
	testutil.OK(s.t, s.conn.Send(commands...))
	for range commands {
		_, err := s.conn.Receive()
		testutil.OK(s.t, err)
	}
}
