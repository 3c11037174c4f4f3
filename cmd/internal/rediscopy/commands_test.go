package rediscopy

import (
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestCopyWarnsOfMissingCommands(t *testing.T) {
	testutil.Large(t)
	source := startRedis(t)
	expectCopyWarning := func(target *Conn, want string) {
		t.Helper()
		job := &Job{Source: source, Target: target}
		warnings := recordWarnings(job)
		_, err := job.Copy()
		testutil.OK(t, err)
		expectWarning(t, warnings, want)
	}
	mustDo(t, source, command{"SET", "k", "v"}, command{"LATENCY", "RESET"})
	expectCopyWarning(startDistcache(t), "")
	mustDo(t, source, command{"GEOADD", "places", "1", "1", "a"}, command{"GEOPOS", "places", "a"})
	expectCopyWarning(startDistcache(t), "does not implement: GEOADD, GEOPOS.")
	expectCopyWarning(startRedis(t), "")
}

func TestMissingCommands(t *testing.T) {
	stats := make(info)
	for _, name := range []string{"hexpire", "hset", "delex", "JSON.SET", "config|rewrite", "geo\x1b[31m"} {
		stats["cmdstat_"+name] = "calls=1"
	}
	if got, want := missingCommands(stats), []string{"HEXPIRE", "JSON.SET"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
