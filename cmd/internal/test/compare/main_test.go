package main

import (
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestParseSeeds(t *testing.T) {
	seeds, err := parseSeeds(" 7, 10-12 0")
	if want := []uint64{7, 10, 11, 12, 0}; err != nil || !slices.Equal(seeds, want) {
		t.Errorf("got %v, %v, want %v", seeds, err, want)
	}
	for _, list := range []string{",", "x", "-1", "3-", "5-4", "1-2-3", "1-999999999999", "18446744073709551615"} {
		if _, err := parseSeeds(list); err == nil {
			t.Errorf("%q is accepted", list)
		}
	}
}

func TestBadArguments(t *testing.T) {
	temp := t.TempDir()
	t.Chdir(t.TempDir())
	t.Setenv("TMPDIR", temp)
	testutil.OK(t, os.WriteFile("empty", nil, 0o600))
	for args, want := range map[string]string{
		"-accepted empty":             "is not a Git clone",
		"-accepted empty -old v0.5.0": "cannot find the commit 3c4219ba",
		"-accepted empty -old .":      "has no program dc_server",
		"-accepted missing":           "reading the accepted losses",
		"-seed seven":                 "invalid seeds",
	} {
		err := run(t.Context(), strings.Fields(args), io.Discard, io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
	if left, err := os.ReadDir(temp); err != nil || len(left) > 0 {
		t.Errorf("temporary files are left: %v, %v", left, err)
	}
}

// TestSite checks that the programs of this checkout still understand a site's flags, commands and metrics. A command
// that fails in both builds would otherwise look like no difference.
func TestSite(t *testing.T) {
	testutil.Large(t)
	bin, err := testutil.Programs(t.TempDir(), "dc_server", "dc_client", "dc_admin")
	testutil.OK(t, err)
	s := matching(t, "disk=ample tags=sets limiter=script finished=hashes limit=database keep=logins")[0]
	s.values[route] = "proxy"
	s.values[locks] = "held"
	s.values[tlsSessions] = "sessions"
	s.values[bots] = "flood"
	got, err := runSite(t.Context(), s, false, bin, t.TempDir())
	testutil.OK(t, err)
	for _, o := range outcomes {
		if _, ok := got.values[o]; !ok {
			t.Errorf("%v is not measured; the first error is %v", o, got.firstError)
		}
	}
	for _, o := range []*outcome{
		loginsLost, activeLost, idleLost, sessionsLost, locksLost, jobsLost, jobsRepeated, resultsLost,
	} {
		if got.values[o] != 0 {
			t.Errorf("%v is %v, want 0", o, got.values[o])
		}
	}
	for _, o := range []*outcome{hitPercent, jobsTaken, loginLogBytes} {
		if got.values[o] == 0 {
			t.Errorf("%v is 0", o)
		}
	}
}
