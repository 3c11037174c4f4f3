// Package releases lists the releases of distcache, and builds their programs from the Git history. "make upgrade",
// "make record" and "make compare" use it.
package releases

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const module = "github.com/distcache/distcache"

// A Release is a version number and the commit that it was made from.
type Release struct{ Version, Commit string }

// All lists the releases, oldest first.
var All = []Release{
	{"0.1.0", "6861b53"},
	{"0.2.0", "e655d4b5"},
	{"0.3.0", "5bf64413"},
	{"0.4.0", "88d1bfd1"},
	{"0.5.0", "3c4219ba"},
	{"0.6.0", "3b5ff025"},
	{"0.7.0", "54634afc"},
	{"0.8.0", "9451087e"},
	{"0.9.0", "94437593"},
	{"0.10.0", "37d004d0"},
	{"0.11.0", "2d4318ff"},
	{"0.12.0", "655816cf"},
	{"0.13.0", "08dfa28b"},
	{"0.14.0", "b445a46f"},
	{"0.15.0", "7069f3c2"},
	{"0.16.0", "4a835102"},
	{"0.17.0", "f4fdb11b"},
	{"0.18.0", "e4fa4ae2"},
	{"0.19.0", "c867a4dc"},
}

// First returns the oldest release.
func First() Release { return All[0] }

// Last returns the newest release.
func Last() Release { return All[len(All)-1] }

// Select returns the releases in a comma-separated list of version numbers and the words "first", "last" and "all".
func Select(list string) ([]Release, error) {
	byName := map[string][]Release{"first": {First()}, "last": {Last()}, "all": All}
	for _, release := range All {
		byName[release.Version] = []Release{release}
	}
	var selected []Release
	for name := range strings.SplitSeq(list, ",") {
		if byName[name] == nil {
			return nil, fmt.Errorf("unknown release %q: use first, last, all, or a number from %s to %s",
				name, First().Version, Last().Version)
		}
		selected = append(selected, byName[name]...)
	}
	return selected, nil
}

// ErrNoCommit means that a commit is not available, for example in a shallow clone or in a source archive.
var ErrNoCommit = errors.New("cannot find the commit")

// Extract writes the files of commit to the existing directory dir. root is the top directory of the Git clone.
func Extract(ctx context.Context, root, commit, dir string) error {
	if _, err := os.Stat(filepath.Join(root, ".git")); err != nil {
		return fmt.Errorf("%w %s: %s is not a Git clone", ErrNoCommit, commit, root)
	}
	lookup := exec.CommandContext(ctx, "git", "cat-file", "-e", "--end-of-options", commit+"^{commit}")
	if err := runIn(root, lookup); err != nil {
		return fmt.Errorf("%w %s: %w", ErrNoCommit, commit, err)
	}
	archive, err := filepath.Abs(filepath.Join(dir, "source.tar"))
	if err != nil {
		return err
	}
	defer os.Remove(archive)
	if err := runIn(root, exec.CommandContext(ctx, "git", "archive", "-o", archive, commit)); err != nil {
		return err
	}
	return runIn(dir, exec.CommandContext(ctx, "tar", "-xf", archive))
}

// Build compiles the programs of the source tree into the existing directory bin, whose path must be absolute. The
// programs report the given version. The flags are passed to "go build".
func Build(ctx context.Context, source, bin, version string, flags ...string) error {
	// The import path of the variable that holds the version depends on the release. The linker ignores the others.
	ldflags := "-w"
	for _, config := range []string{"cmd/internal/config", "internal/app/config", "internal/config"} {
		ldflags += fmt.Sprintf(" -X %s/%s.release=%s", module, config, version)
	}
	args := append([]string{"build", "-trimpath", "-buildvcs=false", "-o", bin + "/", "-ldflags", ldflags}, flags...)
	build := exec.CommandContext(ctx, "go", append(args, "./cmd/dc_...")...)
	// An interrupted build leaves its temporary files behind. In bin, the caller removes them with the programs.
	build.Env = append(os.Environ(), "GOTMPDIR="+bin)
	build.Env = append(build.Env, "GOGC=400") // Collecting garbage less often saves a fifth of the compiler's CPU time.
	if err := runIn(source, build); err != nil {
		return fmt.Errorf("building %s: %w", version, err)
	}
	return nil
}

// runIn runs cmd in dir. If cmd fails, the error includes its output.
func runIn(dir string, cmd *exec.Cmd) error {
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd.Args[0], err, bytes.TrimSpace(out))
	}
	return nil
}
