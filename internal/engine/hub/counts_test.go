package hub_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/engine/hub"
	"github.com/distcache/distcache/internal/test/testutil"
)

func wantSum(t *testing.T, h *hub.Hub, class hub.Class, want map[string]int) {
	t.Helper()
	got, err := h.Counts.Sum(t.Context(), "", class, func(int) error { return nil })
	if testutil.OK(t, err); !maps.Equal(got, want) {
		t.Errorf("got the counts %v, want %v", got, want)
	}
}

func TestCounts(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRemote(t)
		a, b, c := newHub(t, s), newHub(t, s), newHub(t, s)
		wantReceivers := func(h *hub.Hub, class hub.Class, want int) {
			t.Helper()
			if got := h.Counts.Receivers(t.Context(), "", class, "news"); got != want {
				t.Errorf("got %d receivers, want %d", got, want)
			}
		}
		wantReceivers(a, hub.Channel, 0)
		a.Counts.Add("", hub.Channel, "news", 2)
		a.Counts.Add("", hub.Pattern, "n*", 1)
		wantReceivers(a, hub.Channel, 3)
		b.Counts.Add("", hub.Channel, "news", 1)
		b.Counts.Add("", hub.Pattern, "x*", 1)
		b.Counts.Add("", hub.ShardChannel, "news", 7)
		for _, pause := range []time.Duration{100 * time.Millisecond, 5 * time.Minute} {
			synctest.Sleep(pause)
			for _, h := range []*hub.Hub{a, b, c} {
				wantReceivers(h, hub.Channel, 4)
				wantReceivers(h, hub.ShardChannel, 7)
				wantSum(t, h, hub.Pattern, map[string]int{"n*": 1, "x*": 1})
				got, err := h.Counts.Of(t.Context(), "", hub.Channel, []string{"news", "x"})
				if !slices.Equal(got, []int{3, 0}) {
					t.Errorf("got the counts %v, %v", got, err)
				}
			}
		}

		b.Close() // as in a crash
		synctest.Sleep(11 * time.Second)
		wantSum(t, c, hub.Channel, map[string]int{"news": 2})
		a.Counts.Add("", hub.Channel, "news", -2)
		a.Counts.Add("", hub.Pattern, "n*", -1)
		wantReceivers(a, hub.Channel, 0)
		a.Counts.Settle(t.Context())
		wantSum(t, c, hub.Channel, nil)
		before := s.commits.Load()
		if synctest.Sleep(2 * time.Minute); s.commits.Load() != before {
			t.Error("a server without subscribers has written its counts")
		}
	})
}

// TestCountsAreBounded checks that a server with too many channels writes rarely, and shares its oldest channels.
func TestCountsAreBounded(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRemote(t)
		a, b := newHub(t, s), newHub(t, s)
		name := func(i int) string { return fmt.Sprint(i, strings.Repeat("x", 4000)) }
		for i := range 400 {
			a.Counts.Add("", hub.Channel, name(i), 1)
			synctest.Sleep(time.Millisecond)
		}
		synctest.Sleep(2 * time.Second)
		got, err := b.Counts.Of(t.Context(), "", hub.Channel, []string{name(0), name(200), name(399)})
		if !slices.Equal(got, []int{1, 1, 0}) || s.commits.Load() > 6 {
			t.Errorf("got the counts %v, %v after %d commits", got, err, s.commits.Load())
		}
	})
}
