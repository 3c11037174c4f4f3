package resp_test

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/engine/serve"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/resp/internal/glob"
)

// This file tests a SCAN that finds nothing, and so reads beyond its COUNT.

// scanAll loops over SCAN with the default COUNT. It returns the sorted keys, and the number of steps.
func (c replyClient) scanAll(pattern string) (keys []string, steps int) {
	c.Helper()
	for cursor := "0"; steps == 0 || cursor != "0"; steps++ {
		step := c.do("SCAN", cursor, "MATCH", pattern).([]any)
		cursor = step[0].(string)
		found := step[1].([]any)
		if len(found) > 100 {
			c.Errorf("%s: one step returned %d keys", pattern, len(found))
		}
		for _, key := range found {
			keys = append(keys, key.(string))
		}
	}
	slices.Sort(keys)
	return keys, steps
}

// countScans returns how many scans the store gets while f runs.
func (s *interleavedStore) countScans(f func()) int32 {
	var scans atomic.Int32
	s.always("Scan", func() { scans.Add(1) })
	f()
	return scans.Load()
}

func TestScanReadsOn(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := storeWithKeys(t, 5000)
		c := s.dial(t)
		for pattern, maxSteps := range map[string]int{"none": 5, "k499?": 15, "*7": 400, "*": 501} {
			want := slices.DeleteFunc(numberedKeys("k", 5000), func(key string) bool {
				return !glob.Matches(pattern, key)
			})
			slices.Sort(want)
			if got, steps := c.scanAll(pattern); !slices.Equal(got, want) || steps > maxSteps {
				t.Errorf("%s: got %d keys in %d steps, want %d within %d", pattern, len(got), steps, len(want),
					maxSteps)
			}
		}
		c.check("the reads of one step", s.countScans(func() { c.do("SCAN", "0", "MATCH", "none") }), "3")
		c.check("the reads in a transaction", s.countScans(func() { c.multi("SCAN 0 MATCH none") }), "1")
	})
}

func TestOnlyTwoScansReadOn(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := storeWithKeys(t, 2000)
		_, addr := start(t, resp.Config{Store: s})
		for range 2 {
			var scans atomic.Int32
			s.always("Scan", func() {
				if scans.Add(1) == 2 {
					<-t.Context().Done()
				}
			})
			fronttest.Dial(t, addr).Send(command("SCAN", "0", "MATCH", "none"))
			testutil.Eventually(t, "the SCAN reads on", func() bool { return scans.Load() == 2 })
		}
		c := replyClient{fronttest.Dial(t, addr)}
		c.check("the reads of a third SCAN", s.countScans(func() { c.do("SCAN", "0", "MATCH", "none") }), "1")
	})
}

// TestScanReadsOnOnlyWithFreeMemory uses a budget that is used up, and a budget that is too small for a long read.
func TestScanReadsOnOnlyWithFreeMemory(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		full := budget.New(8 << 20)
		if !full.Work.TryTake(full.Work.Limit()) {
			t.Fatal("cannot use up the budget")
		}
		for _, b := range []*budget.Budget{full, budget.New(256 << 10)} {
			server, err := resp.New(resp.Config{Store: storeWithKeys(t, 2000)})
			testutil.OK(t, err)
			serve.Of(server).SetBudget(b)
			l := testutil.Listen(t, "tcp")
			testutil.Serve(t, l, server)
			c := replyClient{fronttest.Dial(t, l.Addr().String())}
			if keys, steps := c.scanAll("k199?"); len(keys) != 10 || steps < 15 {
				t.Errorf("got %d keys in %d steps, want 10 keys in short steps", len(keys), steps)
			}
		}
	})
}

// TestScanKeepsItsPlaceIfALongReadIsTooSlow uses a pattern that a glob.Matcher can try on 100 keys, but not on 1,000.
func TestScanKeepsItsPlaceIfALongReadIsTooSlow(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := storeWithKeys(t, 2000).dial(t)
		pattern := strings.Repeat("?", 512<<10)
		cursor := "0"
		for _, count := range []string{"10", "100"} {
			cursor = c.do("SCAN", cursor, "COUNT", count).([]any)[0].(string)
		}
		c.check("a step that reads on", c.do("SCAN", "0", "MATCH", pattern), "["+cursor+" []]")
		c.check("a step with a large COUNT", c.do("SCAN", "0", "MATCH", pattern, "COUNT", "1000"),
			"LIMIT it takes too long to look for this pattern")
	})
}
