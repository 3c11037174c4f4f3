package roundtrips

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// ordinaryRead is the number of round trips of a read for which the leader makes the quorum check.
const ordinaryRead = 2

// wantReads checks the median number of round trips of a read.
func (s *site) wantReads(want float64) {
	s.t.Helper()
	if all := s.readFor(50 * rtt); median(all) != want {
		s.t.Errorf("reads take %.1f round trips, want %v", all, want)
	}
}

func TestReadsWithoutAWitness(t *testing.T) {
	for name, c := range map[string]struct {
		options
		want float64
	}{
		"five voters":     {options{nodes: 5}, ordinaryRead},
		"keep order":      {options{keepOrder: true}, ordinaryRead},
		"reads leader":    {options{reads: raftstore.ReadLeader}, 1},
		"wrapped leader":  {options{wrapped: func(isLeader bool) bool { return isLeader }}, ordinaryRead},
		"older followers": {options{wrapped: func(isLeader bool) bool { return !isLeader }}, ordinaryRead},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.Bubble(t, func(t *testing.T) { startSite(t, c.options).wantReads(c.want) })
		})
	}
}

func TestNearestFollowerIsTheWitness(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, options{})
		for _, near := range s.followers {
			s.setRoundTrip(rtt*5/4, s.followers...)
			s.setRoundTrip(rtt/10, near)
			synctest.Sleep(hintTime)
			s.wantReads(1)
		}
	})
}

func TestFarFollowersDelayNoRead(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, options{})
		s.setRoundTrip(10*rtt, s.followers...)
		synctest.Sleep(hintTime)
		// An ordinary read may first have to wait for a quorum check that is already in progress.
		if worst := slices.Max(s.readFor(hintTime)); worst > ordinaryRead+1 {
			t.Errorf("a read took %.1f round trips", worst)
		}
	})
}

// TestStallingWitnessDelaysOneReadPerSecond uses two clients, and followers that stall ten times per second but are
// fast in between.
func TestStallingWitnessDelaysOneReadPerSecond(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const seconds = 3
		s := startSite(t, options{})
		var results [2][]float64
		var clients sync.WaitGroup
		for i := range results {
			clients.Go(func() { results[i] = s.readFor(seconds * time.Second) })
		}
		for range 10 * seconds {
			synctest.Sleep(45 * time.Millisecond)
			s.setRoundTrip(10*rtt, s.followers...)
			synctest.Sleep(10 * time.Millisecond)
			s.setRoundTrip(rtt, s.followers...)
			synctest.Sleep(45 * time.Millisecond)
		}
		clients.Wait()
		all := slices.Concat(results[:]...)
		delayed := slices.DeleteFunc(all, func(trips float64) bool { return trips <= ordinaryRead+1 })
		if len(delayed) == 0 || len(delayed) > seconds || slices.Max(delayed) > 5.5 {
			t.Errorf("the delayed reads took %.1f round trips", delayed)
		}
		synctest.Sleep(hintTime)
		s.wantReads(1)
	})
}

func TestSlightlySlowWitnessIsDropped(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, options{})
		s.wantReads(1)
		s.setRoundTrip(rtt*9/4, s.followers...)
		s.wantReads(ordinaryRead)
	})
}

func TestOtherFollowerReplacesAStoppedWitness(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, options{})
		s.wantReads(1)
		s.followers[0].Stop()
		s.readFor(hintTime)
		s.wantReads(1)
	})
}

func TestBusyProxyUsesNoWitness(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, options{})
		var clients sync.WaitGroup
		for range 4 {
			clients.Go(func() {
				if all := s.readFor(50 * rtt); slices.Min(all[1:]) < ordinaryRead {
					t.Errorf("reads take %.1f round trips", all)
				}
			})
		}
		clients.Wait()
		s.wantReads(1)
	})
}

func TestBusyLeaderWantsNoWitness(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, options{})
		s.wantReads(1)
		otherProxy := s.dial(s.leader)
		for end := time.Now().Add(hintTime); time.Now().Before(end); synctest.Sleep(20 * rtt) {
			for i := range byte(100) {
				_, err := otherProxy.Start(wire.OpHave, []byte{i}, func([]byte, error) {})
				testutil.OK(t, err)
			}
		}
		s.wantReads(ordinaryRead)
		synctest.Sleep(hintTime)
		s.wantReads(1)
	})
}
