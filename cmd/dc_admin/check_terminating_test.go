package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

func TestStopHookWaitsForNewVoters(t *testing.T) {
	for states, wantWait := range map[string]bool{
		"1 ready ready":                   false,
		"1 ready-new ready":               true,
		"1 ready-new ready ready ready":   true,
		"1 unready-new ready ready ready": false,
		"1 nonvoter-new ready ready":      false,
		"nonvoter ready-new ready ready":  false,
		"1-new ready ready":               false,
		"1-new 2-new 3-new":               false,
		"1-new 2-new down-new":            false,
	} {
		verdict := new(stopHook).step(t.Context(), "n1", membersIn(states))
		if waits := verdict.obstacle != ""; waits != wantWait {
			t.Errorf("%q: got the obstacle %q, want waiting: %v", states, verdict.obstacle, wantWait)
		}
	}
}

func TestStopHookOutlastsACrashLoop(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		hook := new(stopHook)
		for i, poll := range []struct {
			after    time.Duration
			states   string
			wantWait bool
		}{
			{0, "1 down ready", true},
			{time.Hour, "1 ready-new ready", true},
			{dnsCacheTime / 2, "1 down ready", true},
			{0, "1 ready-new ready", true},
			{dnsCacheTime / 2, "1 down ready", true},
			{0, "1 ready-new ready", false},
		} {
			synctest.Sleep(poll.after)
			verdict := hook.step(t.Context(), "n1", membersIn(poll.states))
			if waits := verdict.obstacle != ""; waits != poll.wantWait {
				t.Errorf("poll %d: got the obstacle %q, want waiting: %v", i, verdict.obstacle, poll.wantWait)
			}
		}
	})
}

func TestStopHookTransfersOnlyInADeadlock(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		for states, want := range map[string][]string{
			"1-leader cutoff ready":             {"n3", "n3"},
			"1-leader cutoff cutoff":            {"", ""},
			"1-leader 2 cutoff down ready":      {"n5", "n5"},
			"1-leader ready-new ready":          nil,
			"1-leader unready ready":            nil,
			"1-leader down ready":               nil,
			"1-leader cutoff down":              nil,
			"1-leader cutoff ready ready ready": nil,
			"2-leader 1 cutoff":                 nil,
			"1 cutoff ready-leader":             nil,
		} {
			var got []string
			hook := &stopHook{transfer: func(_ context.Context, name string) error {
				got = append(got, name)
				return errors.New("the transfer failed")
			}}
			for range 2 * transferRetryInterval / stopPollInterval {
				hook.step(t.Context(), "n1", membersIn(states))
				synctest.Sleep(stopPollInterval)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%q: got transfers to %q, want %q", states, got, want)
			}
		}
	})
}

// A networkWithout is a node's network on which one address cannot be dialed.
type networkWithout struct {
	raftstore.Network
	address string
}

func (n networkWithout) Dial(ctx context.Context, address string) (net.Conn, error) {
	if address == n.address {
		return nil, errors.New("connection refused")
	}
	return n.Network.Dial(ctx, address)
}

// TestStopHookEndsOnAnUnreachableLeader uses real nodes, so it also checks that cutOffSuffix matches their message.
func TestStopHookEndsOnAnUnreachableLeader(t *testing.T) {
	testutil.Large(t)
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3)
		leader, follower := c.Leader(), c.Followers()[0]
		follower.Stop()
		leader.MarkTerminating()
		follower.Config.Network = networkWithout{follower.Config.Network, leader.Config.Peer}
		follower.Start()

		hook := &stopHook{transfer: leader.Transfer}
		for range 5 * time.Minute / stopPollInterval {
			members, err := leader.Members(t.Context())
			testutil.OK(t, err)
			if hook.step(t.Context(), leader.Config.Name, members).obstacle == "" {
				return
			}
			synctest.Sleep(stopPollInterval)
		}
		t.Errorf("the hook still waits; the follower reports: %v", follower.Ready())
	})
}

func TestNewVoterDoesNotFailTheCheck(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		node := &fakeNode{status: followerStatus, members: membersIn("ready-new 1 ready")}
		s, l := admin.NewServer(node, slog.New(slog.DiscardHandler)), testutil.Listen(t, "tcp")
		go s.Serve(l)
		defer s.Shutdown(t.Context())
		c := &call{options: new(options), node: admin.NewClient(testutil.At(t, l).Dial)}
		defer c.node.Close()
		c.terminating = true

		ctx, cancel := context.WithTimeout(t.Context(), dnsCacheTime/3)
		defer cancel()
		problems, err := c.pollUntilCanStop(ctx)
		if problems != nil || err != nil || ctx.Err() == nil {
			t.Errorf("got %v, %v; want success once the timeout has expired (%v)", problems, err, ctx.Err())
		}
	})
}
