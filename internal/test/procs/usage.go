package procs

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/prometheus/procfs"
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
	proc, err := procfs.NewProc(p.Pid())
	if err != nil {
		return Usage{}, err
	}
	return usageOf(proc)
}

func usageOf(proc procfs.Proc) (Usage, error) {
	stat, statErr := proc.Stat()
	status, statusErr := proc.NewStatus()
	io, ioErr := proc.IO()
	if err := cmp.Or(statErr, statusErr, ioErr); err != nil {
		return Usage{}, err
	}
	return Usage{
		CPU:     (time.Duration(stat.UTime+stat.STime) + time.Duration(stat.CUTime+stat.CSTime)) * procTick,
		Anon:    int64(status.RssAnon),
		File:    int64(status.RssFile),
		Written: int64(io.WriteBytes),
		Faults:  int64(stat.MajFlt),
	}, nil
}

// WakeUps returns how often the threads of the running process have been scheduled onto a CPU, which is the number of
// their context switches. It works only on Linux.
func (p *Process) WakeUps() (sum int64, err error) {
	threads, err := procfs.AllThreads(p.Pid())
	if err != nil {
		return 0, err
	}
	for _, thread := range threads {
		status, err := thread.NewStatus()
		if err != nil {
			return 0, err
		}
		sum += int64(status.TotalCtxtSwitches())
	}
	return sum, nil
}
