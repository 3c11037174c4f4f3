package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	"github.com/prometheus/procfs"
)

// describeMachine returns the report lines that describe the CPU, the disk and the version of each contestant.
func describeMachine(dir string, entrants []entrant) []string {
	lines := []string{processors(), disk(dir)}
	for _, e := range entrants {
		lines = append(lines, fmt.Sprintf("%s: %s (%s)", e.name, e.about, e.release))
	}
	return lines
}

// askVersion returns the first line that the entrant's program prints about its version.
func (e entrant) askVersion(ctx context.Context) string {
	out, err := exec.CommandContext(ctx, e.path, e.version).Output()
	if err != nil {
		return "unknown version"
	}
	line, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	return line
}

// versionNumber matches a version number without its build metadata, or a commit.
var versionNumber = regexp.MustCompile(`\w*\d[\w.-]*`)

// product returns the name and the version number of the entrant's software, such as "Valkey 9.1.0".
func (e entrant) product() string {
	name, rest, _ := strings.Cut(e.release, " ")
	if e.ours() {
		name = "distcache"
	}
	return strings.TrimSpace(name + " " + versionNumber.FindString(rest))
}

func processors() string {
	line := fmt.Sprintf("%d CPUs", runtime.NumCPU())
	if model := cpuModel(readText("/proc/cpuinfo")); model != "" {
		line += ", " + model
	}
	line += ", " + runtime.GOOS
	if release := strings.TrimSpace(readText("/proc/sys/kernel/osrelease")); release != "" {
		line += " " + release
	}
	if load := strings.Fields(readText("/proc/loadavg")); len(load) > 0 {
		line += ", load average at the start " + load[0]
	}
	return line
}

func disk(dir string) string {
	if real, err := filepath.EvalSymlinks(dir); err == nil {
		dir = real
	}
	line := "files in " + dir
	mounts, _ := procfs.GetMounts() // Other systems have no such list.
	kind, source := mountOf(mounts, dir)
	if kind != "" {
		line += ", " + kind + " on " + source
	}
	if kind == "tmpfs" {
		line += ": NOT A DISK, so fsync costs nothing; use -dir to choose another directory"
	}
	return line
}

// readText returns the contents of a file, or "" if it cannot be read.
func readText(path string) string {
	b, _ := os.ReadFile(path)
	return string(b)
}

// cpuModel returns the CPU model name, given the contents of /proc/cpuinfo.
func cpuModel(text string) string {
	for line := range strings.Lines(text) {
		if key, value, found := strings.Cut(line, ":"); found && strings.TrimSpace(key) == "model name" {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// mountOf returns the type and the device of the file system that holds path. If several mounts have the same mount
// point, the last one wins.
func mountOf(mounts []*procfs.MountInfo, path string) (kind, source string) {
	longest := -1
	for _, m := range mounts {
		point := strings.TrimSuffix(m.MountPoint, "/")
		if (path == point || strings.HasPrefix(path, point+"/")) && len(point) >= longest {
			longest, kind, source = len(point), m.FSType, m.Source
		}
	}
	return kind, source
}
