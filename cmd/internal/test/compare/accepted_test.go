package main

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/textfiletest"
)

func readText(t *testing.T, text []byte) (acceptedList, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "accepted.txt")
	testutil.OK(t, os.WriteFile(path, text, 0o600))
	return readAccepted(path)
}

func TestAcceptedFileIsValid(t *testing.T) {
	_, err := readAccepted("accepted.txt")
	testutil.OK(t, err)
}

func TestAcceptedAsPeopleTypeIt(t *testing.T) {
	const reason = "Logins stay: see #1, A = B."
	covered := matching(t, "limit=bytes tags=none")[0]
	others := []scenario{matching(t, "limit=default tags=none")[0], matching(t, "limit=keys tags=sets")[0]}
	random := rand.New(rand.NewPCG(1, 2))
	for _, loss := range []string{
		"hit-percent limit=keys,bytes tags=none:",
		"  Hit-Percent\tTAGS=None   Limit = Keys ,  BYTES : ",
		"hit-percent\u00a0limit= keys, bytes tags =none:\t",
	} {
		for range 10 {
			text := textfiletest.Dress(random, []string{loss + reason, "", "  # errors: a comment"})
			list, err := readText(t, text)
			testutil.OK(t, err)
			if got := list.reasonFor(covered, hitPercent); got != reason {
				t.Errorf("%q: the reason is %q, want %q", text, got, reason)
			}
			if list.reasonFor(covered, errorCount) != "" {
				t.Errorf("%q accepts another outcome", text)
			}
			for _, s := range others {
				if list.reasonFor(s, hitPercent) != "" {
					t.Errorf("%q accepts the loss in %v", text, s)
				}
			}
		}
	}
}

func TestAcceptedMistakes(t *testing.T) {
	for line, want := range map[string]string{
		"errors disk=full":                 "the outcome or the reason is missing",
		"errors disk=full: ":               "the outcome or the reason is missing",
		": why":                            "the outcome or the reason is missing",
		"eror: why":                        `unknown outcome "eror": use one of logins-lost, `,
		"errors disks=full: why":           `unknown trait "disks": use one of route, `,
		"errors disk=ful: why":             `disk: unknown value "ful": use one of ample, tight, full`,
		"errors disk=: why":                `disk: unknown value ""`,
		"errors full: why":                 `"full" is not a condition`,
		"errors disk=full disk=tight: why": "disk appears twice",
	} {
		_, err := readText(t, []byte("# a comment\r\n"+line))
		if err == nil || !strings.Contains(err.Error(), "accepted.txt:2: "+want) {
			t.Errorf("%q: got %v, want %q in line 2", line, err, want)
		}
	}
}
