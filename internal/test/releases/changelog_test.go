package releases

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestChangelogMatchesReleases checks that each release has been recorded, in All and in the changelog, by the time
// that a newer section begins. The first section is exempt, because a release cannot name its own commit.
func TestChangelogMatchesReleases(t *testing.T) {
	changelog, err := os.ReadFile(testutil.SourcePath("CHANGELOG.md"))
	testutil.OK(t, err)
	sections := regexp.MustCompile(`(?m)^## (\S+)\s+(?:Commit (\w+))?`).FindAllStringSubmatch(string(changelog), -1)
	var recorded []Release
	for _, section := range slices.Backward(sections[1:]) {
		recorded = append(recorded, Release{section[1], section[2]})
	}
	if !slices.Equal(recorded, All) {
		t.Errorf("the changelog has the releases\n%v\nbut releases.go has\n%v\nSee \"Releasing\" in CONTRIBUTING.md.",
			recorded, All)
	}
}
