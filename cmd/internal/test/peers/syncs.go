package main

import (
	"os/exec"
	"path/filepath"
	"regexp"
)

// findStrace returns the path of strace, or "" if it is not installed.
func findStrace() string {
	path, _ := exec.LookPath("strace")
	return path
}

// tracer returns the command prefix that runs a node under strace, which logs one line per sync system call.
// --seccomp-bpf lets the server run at full speed between those calls. -D keeps the server as this process's direct
// child, so that signals and /proc lookups reach the server and not strace.
func (f *serverGroup) tracer(node string) []string {
	return []string{f.strace, "-D", "-f", "--seccomp-bpf", "-qq", "-e", "trace=fsync,fdatasync,sync_file_range,syncfs",
		"-e", "signal=none", "-o", f.traceOf(node)}
}

func (f *serverGroup) traceOf(node string) string { return filepath.Join(f.dir, node+".syncs") }

// syncCall matches the start of a sync system call in strace's output. It does not match the second, "resumed" line
// that strace prints for a slow call.
var syncCall = regexp.MustCompile(`(?m)^\d+ +(fsync|fdatasync|sync_file_range|syncfs)\(`)

func countSyncs(lines []byte) uint64 { return uint64(len(syncCall.FindAllIndex(lines, -1))) }
