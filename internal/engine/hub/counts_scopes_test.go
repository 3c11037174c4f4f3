package hub_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/engine/hub"
	"github.com/distcache/distcache/internal/test/testutil"
)

// wantCount checks the number of subscribers to a channel in a scope, as h sees it.
func wantCount(t *testing.T, h *hub.Hub, scope, channel string, want int) {
	t.Helper()
	got, err := h.Counts.Of(t.Context(), scope, hub.Channel, []string{channel})
	if testutil.OK(t, err); got[0] != want {
		t.Errorf("the scope %q has %d subscribers to %.10q, want %d", scope, got[0], channel, want)
	}
}

func longChannel(i int) string { return fmt.Sprint(i, strings.Repeat("x", 4000)) }

func TestOneCommitRenewsManyScopes(t *testing.T) {
	for scopes, wantCommits := range map[int]int64{1: 20, 20: 20, 300: 40} {
		testutil.RunBubble(t, fmt.Sprint(scopes), func(t *testing.T) {
			s := newRemote(t)
			a, b := newHub(t, s), newHub(t, s)
			for i := range scopes {
				a.Counts.Add(fmt.Sprint(i), hub.Channel, "x", i+1)
				synctest.Sleep(10 * time.Millisecond)
			}
			synctest.Sleep(10*time.Second + time.Millisecond)
			before := s.commits.Load()
			synctest.Sleep(time.Minute)
			if got := s.commits.Load() - before; got != wantCommits {
				t.Errorf("got %d commits in a minute, want %d", got, wantCommits)
			}
			for i := range scopes {
				wantCount(t, b, fmt.Sprint(i), "x", i+1)
			}
			wantCount(t, b, "", "x", 0)
		})
	}
}

func TestLargestScopesGiveWay(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRemote(t)
		a, b := newHub(t, s), newHub(t, s)
		// The limit has room for 259 such names. The small scope keeps all, and the others share the rest.
		for scope, names := range map[string]int{"": 200, "large": 200, "small": 50} {
			for i := range names {
				a.Counts.Add(scope, hub.Channel, longChannel(i), 1)
			}
		}
		synctest.Sleep(5 * time.Second)
		wantCount(t, b, "small", longChannel(49), 1)
		for _, scope := range []string{"", "large"} {
			wantCount(t, b, scope, longChannel(100), 1)
			wantCount(t, b, scope, longChannel(110), 0)
		}
	})
}

func TestNeighborsDelayNoChangeOfTheCounts(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRemote(t)
		a, b := newHub(t, s), newHub(t, s)
		for i := range 200 {
			a.Counts.Add("large", hub.Channel, longChannel(i), 1)
			a.Counts.Add(fmt.Sprint("idle", i), hub.Channel, "x", 1)
		}
		a.Counts.Add("shop", hub.Channel, longChannel(0), 1)
		synctest.Sleep(10 * time.Second)
		for i := range 40 {
			a.Counts.Add("large", hub.Channel, "x", 1)
			a.Counts.Add("shop", hub.Channel, "x", 1)
			synctest.Sleep(110 * time.Millisecond)
			wantCount(t, b, "shop", "x", i+1)
		}
	})
}

func TestRefusedScopeStopsNoOther(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRemote(t)
		s.forbidden = "removed"
		a, b := newHub(t, s), newHub(t, s)
		allowed := []string{"", "shop", "blog", "wiki"}
		for _, scope := range append(allowed, "removed") {
			a.Counts.Add(scope, hub.Channel, "x", 1)
		}
		synctest.Sleep(time.Minute)
		for _, scope := range allowed {
			wantCount(t, b, scope, "x", 1)
		}
		wantCount(t, b, "removed", "x", 0)
	})
}

func TestUnusedScopesAreFreed(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		h := newHub(t, newRemote(t))
		h.Counts.Add("kept", hub.Channel, "x", 1)
		h.Counts.Add("left", hub.Channel, "x", 1)
		h.Counts.Add("left", hub.Channel, "x", -1)
		wantCount(t, h, "asked", "x", 0)
		synctest.Sleep(time.Minute)
		if got := fmt.Sprint(h.Counts.Scopes()); got != "[kept]" {
			t.Errorf("got the scopes %s, want [kept]", got)
		}
	})
}
