package metrics

import (
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A resourceUsage holds the CPU and memory counters of this process and the machine. A field is 0 if the operating
// system does not provide it.
type resourceUsage struct {
	cpuTime time.Duration // user plus system CPU time of this process
	// The fields ran and waited are the total nanoseconds that this process's threads spent running and waiting for a
	// CPU.
	ran, waited float64
	busy, all   float64 // busy and total time of all the machine's CPUs, in clock ticks
	memory      int64   // resident set size, in bytes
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

// parseStatm returns the resident set size in bytes, given the contents of /proc/self/statm.
func parseStatm(text string) int64 {
	_, rest, _ := strings.Cut(text, " ")
	pages, _, _ := strings.Cut(rest, " ")
	n, _ := strconv.ParseInt(pages, 10, 64)
	return n * int64(os.Getpagesize())
}

// parseSchedstat parses a thread's schedstat file. It returns the nanoseconds that the thread spent running and waiting
// for a CPU.
func parseSchedstat(text string) (ran, waited float64) {
	fields := strings.Fields(text)
	if len(fields) < 2 {
		return 0, 0
	}
	ran, _ = strconv.ParseFloat(fields[0], 64)
	waited, _ = strconv.ParseFloat(fields[1], 64)
	return ran, waited
}

// parseStat returns the busy and total CPU time from the first line of /proc/stat, which sums all CPUs. The fields
// after "cpu" are user, nice, system, idle, iowait, irq, softirq and steal. The guest fields that follow are skipped,
// because user and nice already include them.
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
