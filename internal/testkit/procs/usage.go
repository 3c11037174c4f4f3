package procs

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// procTick is the unit of CPU times in /proc. It is 1/USER_HZ, and USER_HZ is 100 on every platform that Go supports.
const procTick = 10 * time.Millisecond

// A Usage holds the resource usage of a process, as reported by Linux in /proc.
type Usage struct {
	CPU        time.Duration // CPU is the user plus system time, including the time of children that have exited.
	Anon, File int64         // Anon and File are the resident anonymous and file-mapped memory, in bytes.
	// Written is the number of bytes that the process caused to be written to disk. For each dirty page, the kernel
	// counts the whole group of pages (folio) that contains it.
	Written int64
	Faults  int64 // Faults is the number of major page faults, which read pages of mapped files from disk.
}

// Usage returns the resource usage of the running process. On systems other than Linux, the error wraps
// [errors.ErrUnsupported].
func (p *Process) Usage() (Usage, error) {
	if runtime.GOOS != "linux" {
		return Usage{}, fmt.Errorf("process resource usage is available only on Linux: %w", errors.ErrUnsupported)
	}
	var texts [3]string
	for i, name := range []string{"stat", "status", "io"} {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", p.Pid(), name))
		if err != nil {
			return Usage{}, err
		}
		texts[i] = string(b)
	}
	return parseUsage(texts[0], texts[1], texts[2])
}

// WakeUps returns how often the threads of the running process have been scheduled onto a CPU, which is the number of
// their context switches. It works only on Linux.
func (p *Process) WakeUps() (sum int64, err error) {
	dir := fmt.Sprintf("/proc/%d/task", p.Pid())
	threads, err := os.ReadDir(dir)
	if err != nil {
		return 0, err
	}
	for _, thread := range threads {
		status, err := os.ReadFile(dir + "/" + thread.Name() + "/status")
		if err != nil {
			return 0, err
		}
		for _, name := range []string{"voluntary_ctxt_switches", "nonvoluntary_ctxt_switches"} {
			n, err := parseField(string(status), name)
			if err != nil {
				return 0, err
			}
			sum += n
		}
	}
	return sum, nil
}

func parseUsage(stat, status, io string) (u Usage, err error) {
	// Skip past the second field, the program name in parentheses, which may contain spaces and parentheses.
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
	if len(fields) < 15 {
		return u, fmt.Errorf("stat has %d fields after the program name", len(fields))
	}
	for i, field := range append(fields[11:15:15], fields[9]) { // the fields utime, stime, cutime, cstime and majflt
		n, err := strconv.ParseInt(field, 10, 64)
		switch {
		case err != nil:
			return u, err
		case i == 4:
			u.Faults = n
		default:
			u.CPU += time.Duration(n) * procTick
		}
	}
	if u.Anon, err = parseField(status, "RssAnon"); err != nil {
		return u, err
	}
	if u.File, err = parseField(status, "RssFile"); err != nil {
		return u, err
	}
	u.Written, err = parseField(io, "write_bytes")
	return u, err
}

// parseField finds the line "name: 12" or "name: 12 kB" in text and returns its value. A value in kB is converted to
// bytes.
func parseField(text, name string) (int64, error) {
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(line, ":")
		if key != name {
			continue
		}
		digits, unit, _ := strings.Cut(strings.TrimSpace(value), " ")
		n, err := strconv.ParseInt(digits, 10, 64)
		if unit == "kB" {
			n <<= 10
		}
		return n, err
	}
	return 0, fmt.Errorf("field %s not found", name)
}
