package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/releases"
)

// findOrBuild returns the directory with the programs of the named build. The name is such a directory, a release
// number, or a commit. Releases and commits are built below tempDir.
func findOrBuild(ctx context.Context, name, tempDir string, progress io.Writer) (bin string, err error) {
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		return checkPrograms(name)
	}
	root, err := os.Getwd()
	if err != nil {
		return "", err
	}
	source, err := os.MkdirTemp(tempDir, "source-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(source)
	err = releases.Extract(ctx, root, commitOf(name), source)
	if errors.Is(err, releases.ErrNoCommit) {
		return "", config.Hint(err, "Name a directory with the programs, a release (%s to %s), or a commit.\n"+
			"Releases and commits need a Git clone with history. In a shallow clone, run \"git fetch --unshallow\".",
			releases.All[0].Version, releases.Last().Version)
	}
	if err != nil {
		return "", err
	}
	bin, err = os.MkdirTemp(tempDir, "bin-")
	if err != nil {
		return "", err
	}
	fmt.Fprintln(progress, "building", name)
	return bin, releases.Build(ctx, source, bin, "compared")
}

// commitOf returns the commit of the release with the given number. It returns any other name unchanged.
func commitOf(name string) string {
	for _, release := range releases.All {
		if release.Version == strings.TrimPrefix(name, "v") {
			return release.Commit
		}
	}
	return name
}

// checkPrograms returns the absolute path of dir, or an error if dir lacks a program that the scenarios need.
func checkPrograms(dir string) (string, error) {
	bin, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	for _, name := range []string{"dc_server", "dc_client", "dc_admin"} {
		if _, err := exec.LookPath(filepath.Join(bin, name)); err != nil {
			return "", fmt.Errorf("%s has no program %s: name a directory such as bin/ after \"make build\"", dir, name)
		}
	}
	return bin, nil
}
