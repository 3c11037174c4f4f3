package metrics

import (
	"time"

	"github.com/prometheus/procfs"

	"github.com/distcache/distcache/internal/base/sysinfo"
)

// A resourceUsage holds the CPU and memory counters of this process and the machine. A field is 0 if the operating
// system does not provide it.
type resourceUsage struct {
	cpuTime time.Duration // user plus system CPU time of this process
	// The fields ran and waited are the total nanoseconds that this process's threads spent running and waiting for a
	// CPU.
	ran, waited float64
	busy, all   float64 // busy and total time of all the machine's CPUs, in seconds
	memory      int64   // resident set size, in bytes
}

// readResourceUsage returns the current counters.
func readResourceUsage() resourceUsage {
	u := readProc(procfs.DefaultMountPoint)
	user, system := sysinfo.CPUTime()
	u.cpuTime = user + system
	return u
}

// readProc returns the counters that the proc file system at dir provides. It ignores errors: the system may have no
// such file system or hide parts of it, and a thread may end at any time.
func readProc(dir string) (u resourceUsage) {
	fs, err := procfs.NewFS(dir)
	if err != nil {
		return u
	}
	if machine, err := fs.Stat(); err == nil {
		cpu := machine.CPUTotal // User and Nice include the time of guests.
		u.busy = cpu.User + cpu.Nice + cpu.System + cpu.IRQ + cpu.SoftIRQ + cpu.Steal
		u.all = u.busy + cpu.Idle + cpu.Iowait
	}
	self, err := fs.Self()
	if err != nil {
		return u
	}
	if statm, err := self.Statm(); err == nil {
		u.memory = int64(statm.ResidentBytes())
	}
	threads, _ := fs.AllThreads(self.PID)
	for _, thread := range threads {
		if s, err := thread.Schedstat(); err == nil {
			u.ran += float64(s.RunningNanoseconds)
			u.waited += float64(s.WaitingNanoseconds)
		}
	}
	return u
}
