package metrics

import (
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A use is what this process, and the machine, have used since they were started. What a system does not tell is 0.
type resourceUsage struct {
	cpuTime     time.Duration // by this process, user and system
	ran, waited float64       // of its threads, in nanoseconds: for a processor
	busy, all   float64       // of the machine's processors, in the same unit
	memory      int64         // resident, in bytes
}

func readResourceUsage() (u resourceUsage) {
	var r unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &r) == nil {
		u.cpuTime = time.Duration(r.Utime.Nano() + r.Stime.Nano())
	}
	if b, err := os.ReadFile("/proc/self/statm"); err == nil {
		u.memory = parseStatm(string(b))
	}
	threads, _ := os.ReadDir("/proc/self/task")
	for _, t := range threads {
		if b, err := os.ReadFile("/proc/self/task/" + t.Name() + "/schedstat"); err == nil {
			ran, waited := parseSchedstat(string(b))
			u.ran, u.waited = u.ran+ran, u.waited+waited
		}
	}
	if b, err := os.ReadFile("/proc/stat"); err == nil {
		u.busy, u.all = parseStat(string(b))
	}
	return u
}

// parseStatm gives the second field, of pages, in bytes.
func parseStatm(text string) int64 {
	_, rest, _ := strings.Cut(text, " ")
	pages, _, _ := strings.Cut(rest, " ")
	n, _ := strconv.ParseInt(pages, 10, 64)
	return n * int64(os.Getpagesize())
}

// parseSchedstat gives how long a thread ran, and how long it could have but waited for a processor.
func parseSchedstat(text string) (ran, waited float64) {
	fields := strings.Fields(text)
	if len(fields) < 2 {
		return 0, 0
	}
	ran, _ = strconv.ParseFloat(fields[0], 64)
	waited, _ = strconv.ParseFloat(fields[1], 64)
	return ran, waited
}

// parseStat reads the first line, which is the sum of all processors: "cpu", then the times spent as user, nice,
// system, idle, waiting for a disk, in interrupts and soft interrupts, and stolen by other virtual machines. What
// follows is in the first two already.
func parseStat(text string) (busy, all float64) {
	line, _, _ := strings.Cut(text, "\n")
	fields := strings.Fields(line)
	for i, field := range fields[min(1, len(fields)):min(9, len(fields))] {
		n, _ := strconv.ParseFloat(field, 64)
		all += n
		if i != 3 && i != 4 {
			busy += n
		}
	}
	return busy, all
}
