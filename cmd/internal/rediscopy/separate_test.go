package rediscopy

import (
	"bytes"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestCopyOntoItselfIsRefused(t *testing.T) {
	testutil.Large(t)
	server := startRedis(t)
	job := Job{Source: server, Target: server}
	expectError(t, "the same server", job.Copy)
}

func TestCopyWithinOneClusterIsRefused(t *testing.T) {
	for name, job := range map[string]Job{
		"all databases":    {},
		"the same number":  {Databases: []int{2}},
		"a changed number": {Databases: []int{2}, TargetDatabase: new(3)},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			records := newStore(t)
			job.Source = serveStore(t, records)
			job.Target = serveStore(t, records)
			execute(t, job.Source, "SELECT 2; SET login x")
			expectError(t, "the same cluster", job.Copy)
			expectReply(t, job.Source, "SELECT 2; KEYS *", "[login]")
			expectReply(t, job.Source, "SELECT 3; DBSIZE", "0")
		})
	}
}

func TestLaggingSourceOfTheSameClusterIsRefused(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		records := newStore(t)
		misses := 2
		hideMarker := func(b []byte) []byte {
			if misses == 0 || !bytes.Contains(b, []byte(markerPrefix)) {
				return b
			}
			misses--
			return bytes.ReplaceAll(b, []byte("marker"), []byte("hidden"))
		}
		source := NewConn(rewritingLink{serveStore(t, records).nc, hideMarker}, "follower", testutil.Timeout)
		job := Job{Source: source, Target: serveStore(t, records), MaxSourceLag: testutil.Timeout}
		execute(t, job.Source, "SET login x")
		expectError(t, "the same cluster", job.Copy)
	})
}

func TestUsersWhoCannotUseTheMarkerCopyWithAWarning(t *testing.T) {
	unrestricted, noMarker := forbidCommands(), forbidKeys(markerPrefix)
	for name, test := range map[string]struct {
		source, target restriction
		warning        string
	}{
		"unrestricted":       {unrestricted, unrestricted, ""},
		"source's keys":      {noMarker, unrestricted, "the source may not read all of database 0"},
		"target's keys":      {unrestricted, noMarker, "the same cluster, because distcache refused DEL"},
		"target without DEL": {unrestricted, forbidCommands("DEL"), "the same cluster, because distcache refused DEL"},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			job := Job{Source: startDistcache(t), Target: startDistcache(t)}
			execute(t, job.Source, "DC.SET login 0 x 1")
			job.Source = restricted(job.Source, test.source)
			job.Target = restricted(job.Target, test.target)
			warnings := recordWarnings(&job)
			expectProblems(t, job.Copy)
			expectWarning(t, warnings, test.warning)
			expectReply(t, job.Target, "KEYS *", "[login]")
			expectReply(t, job.Target, "DC.FLAGS login", "1")
		})
	}
}
