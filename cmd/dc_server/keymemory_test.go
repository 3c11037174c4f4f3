package main

import (
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/data/keymemory"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

func parseWith(t *testing.T, flags string) *options {
	t.Helper()
	o, err := parse(strings.Fields("-listen IP:127.0.0.1:0 "+flags), io.Discard)
	testutil.OK(t, err)
	return o
}

func TestDefaultLimitsOnKeys(t *testing.T) {
	t.Setenv("GOGC", "") // With GOGC, there is no ballast.
	for flags, want := range map[string]struct {
		sessions uint64
		keys     int64
	}{
		"-memory-limit 64MiB":                   {0, 73_400},
		"-memory-limit 400MiB":                  {0, 1_250_000},
		"-memory-limit 584MiB -max-bytes 1GiB":  {0, 1_357_250},
		"-memory-limit 64MiB -sessions 5000000": {5_000_000, 73_400},
		"-memory-limit 64MiB -sessions 0":       {0, 0},
		"-memory":                               {1_000_000, 0},
		"-memory -sessions 0":                   {0, 0},
	} {
		o := parseWith(t, flags)
		if keys := o.KeyMemory / keymemory.PerKey; o.Sessions != want.sessions || keys != want.keys {
			t.Errorf("%s: got -sessions %d and memory for %d keys, want %v", flags, o.Sessions, keys, want)
		}
	}
}

func TestCheckStoreFits(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		t.Setenv("GOGC", "") // With GOGC, there is no ballast.
		const small, large = "-memory-limit 64MiB", "-memory-limit 512MiB"
		fullDisks := raftstore.Status{Sessions: 1000, Limit: 1_000_000}
		fullDisks.DiskLimit = 1 << 30
		for name, c := range map[string]struct {
			flags        string
			status       raftstore.Status
			fails, warns bool
		}{
			"few keys":           {small, raftstore.Status{Sessions: 1000, Limit: 1_000_000}, false, false},
			"nearly too many":    {small, raftstore.Status{Sessions: 70_000, Limit: 1_000_000}, false, true},
			"too many":           {small, raftstore.Status{Sessions: 80_000, Limit: 1_000_000}, true, false},
			"relies on eviction": {large, raftstore.Status{Sessions: 1000, Limit: 1000}, false, true},
			"already refuses":    {small, raftstore.Status{Sessions: 80_000}, false, false},
			"keeps evicting": {small + " -max-bytes 1GiB", raftstore.Status{Sessions: 80_000, Limit: 1_000_000},
				false, false},
			"full disks":                {large, fullDisks, true, false},
			"full disks with -sessions": {large + " -sessions 1000000", fullDisks, false, false},
			"full disks without limits": {large + " -sessions 0", fullDisks, false, false},
		} {
			c.status.KeyMemory = int64(c.status.Sessions) * keymemory.PerKey
			var log strings.Builder
			err := parseWith(t, c.flags).checkStoreFits(c.status, slog.New(slog.NewTextHandler(&log, nil)))
			if (err != nil) != c.fails || (log.Len() > 0) != c.warns {
				t.Errorf("%s: got the error %v and the log %q", name, err, &log)
			}
		}
	})
}

func TestCheckWarnsOfASmallMember(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		t.Setenv("GOGC", "") // With GOGC, there is no ballast.
		const flags = "-memory-limit 64MiB"
		own := parseWith(t, flags).KeyMemory
		for name, c := range map[string]struct {
			used, quorum int64
			warns        bool
		}{
			"too small":                 {own + 1, 2 * own, true},
			"smaller, but the keys fit": {own, 2 * own, false},
			"equal and full":            {own * 11 / 10, own * 102 / 100, false},
			"a cluster with -sessions":  {2 * own, 0, false},
		} {
			status := raftstore.Status{Role: "follower"}
			status.KeyMemory, status.KeyMemoryLimit = c.used, c.quorum
			if log := checkAgainst(t, flags, status); strings.Contains(log, "too little memory") != c.warns {
				t.Errorf("%s: got the log %q", name, log)
			}
		}
	})
}
