package config

import (
	"cmp"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
)

// number is the version number of this source tree. Between releases, it is the number of the next release followed by
// "-dev". CONTRIBUTING.md says when to change it.
const number = "0.20.0"

// The Makefile sets these variables through the linker.
var (
	release  string // release replaces the whole version, as in "make build VERSION=1.2.3".
	revision string // revision is the commit. Go does not record the commit in a Git worktree.
)

// Release returns the version of the running program in the syntax of Semantic Versioning, such as
// "0.4.0-dev+1a2b3c4d". The part after "+" is the commit, followed by ".dirty" if the source had uncommitted changes.
// That part is omitted if the commit is unknown.
func Release() string {
	if release != "" {
		return release
	}
	info, _ := debug.ReadBuildInfo()
	if commit := cmp.Or(revision, recordedCommit(info)); commit != "" {
		return number + "+" + commit
	}
	return number
}

// recordedCommit returns the abbreviated commit in Go's build information, or "" if there is none. info may be nil.
func recordedCommit(info *debug.BuildInfo) string {
	if info == nil {
		return ""
	}
	var commit, dirty string
	// "go install MODULE@COMMIT" records the commit only at the end of the module's pseudo-version.
	if m := regexp.MustCompile(`\d{14}-([0-9a-f]{12})$`).FindStringSubmatch(info.Main.Version); m != nil {
		commit = m[1]
	}
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			commit = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			dirty = ".dirty"
		}
	}
	if commit == "" {
		return ""
	}
	const digits = 8 // as in the Makefile
	return commit[:min(digits, len(commit))] + dirty
}

// SameRelease reports whether a and b, which are results of [Release], are the same version. It compares the commits
// only if both are known, because a release that was built without Git is still that release.
func SameRelease(a, b string) bool {
	numberA, commitA, _ := strings.Cut(a, "+")
	numberB, commitB, _ := strings.Cut(b, "+")
	return numberA == numberB && (commitA == commitB || commitA == "" || commitB == "")
}

// Version returns [Release] followed by the Go version, operating system and architecture.
func Version() string {
	return Release() + " (" + runtime.Version() + ", " + runtime.GOOS + "/" + runtime.GOARCH + ")"
}
