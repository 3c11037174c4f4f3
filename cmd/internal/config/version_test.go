package config

import (
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestRelease(t *testing.T) {
	defer func() { release, revision = "", "" }()
	for _, c := range []struct{ release, revision, want string }{
		{"", "", number},
		{"", "1a2b3c4d.dirty", number + "+1a2b3c4d.dirty"},
		{"1.2.3", "1a2b3c4d", "1.2.3"},
	} {
		if release, revision = c.release, c.revision; Release() != c.want {
			t.Errorf("%+v: got %s", c, Release())
		}
	}
}

func TestRecordedCommit(t *testing.T) {
	const hash = "1a2b3c4d5e6f708192a3b4c5d6e7f8091a2b3c4d"
	for _, c := range []struct{ module, revision, modified, want string }{
		{"(devel)", "", "", ""},
		{"(devel)", "", "true", ""}, // a repository without commits
		{"v0.4.0", "", "", ""},
		{"v0.4.0", hash, "false", "1a2b3c4d"},
		{"v0.0.0-20260102030405-1a2b3c4d5e6f+dirty", hash, "true", "1a2b3c4d.dirty"},
		{"v0.4.1-0.20260102030405-1a2b3c4d5e6f", "", "", "1a2b3c4d"},
	} {
		info := &debug.BuildInfo{Main: debug.Module{Version: c.module}}
		if c.modified != "" {
			info.Settings = []debug.BuildSetting{{Key: "vcs.revision", Value: c.revision},
				{Key: "vcs.modified", Value: c.modified}}
		}
		if got := recordedCommit(info); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// TestNumberMatchesChangelog checks that only a release lacks the suffix "-dev", and that an unreleased build does not
// reuse the number of a release.
func TestNumberMatchesChangelog(t *testing.T) {
	changelog, err := os.ReadFile(testutil.SourcePath("CHANGELOG.md"))
	testutil.OK(t, err)
	newest := regexp.MustCompile(`(?m)^## (\S+)`).FindSubmatch(changelog)[1]
	want := number
	if next, unreleased := strings.CutSuffix(number, "-dev"); unreleased {
		want = "Unreleased"
		if strings.Contains(string(changelog), "\n## "+next+"\n") {
			t.Errorf("the version is %s, but %s is already released", number, next)
		}
	}
	if string(newest) != want {
		t.Errorf("the version is %s, but the changelog starts with %q, want %q", number, newest, want)
	}
}
