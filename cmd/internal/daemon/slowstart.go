package daemon

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/internal/base/wait"
)

const (
	// startTick is the time between two checks whether a start makes progress.
	startTick = time.Second
	// ticksPerStartMessage is the number of those checks per log message.
	ticksPerStartMessage = 10
	// startExtension is how long systemd waits at least after a start has last made progress.
	startExtension = 2 * time.Minute
	// minStartCPU is the CPU time per startTick that counts as progress. A process that only waits uses less.
	minStartCPU = startTick / 50
)

// A workDone is the work that the process has done since it began.
type workDone struct {
	readBytes  int64 // readBytes counts reads from disks, but not from the page cache.
	pageFaults int64 // pageFaults counts the faults that waited for a file, also on a network file system.
	cpu        time.Duration
}

func measureWork() workDone {
	const blockBytes = 512
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // A failure leaves zeros.
	return workDone{
		readBytes:  int64(usage.Inblock) * blockBytes,
		pageFaults: int64(usage.Majflt),
		cpu:        time.Duration(usage.Utime.Nano() + usage.Stime.Nano()),
	}
}

// exceeds reports whether the process has made progress since before, which was measured one startTick earlier.
func (w workDone) exceeds(before workDone) bool {
	return w.readBytes > before.readBytes || w.pageFaults > before.pageFaults || w.cpu-before.cpu >= minStartCPU
}

// ReportSlowStart logs message and the progress every ten seconds, until stop is called. It also extends systemd's
// start timeout for as long as the process reads or computes, so that only a start that hangs is killed.
//
// The progress comes from the kernel's counters, because much of the time can pass in libraries that report none.
func (p *Process) ReportSlowStart(message string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var reporter sync.WaitGroup
	reporter.Go(func() { p.reportSlowStart(ctx, message, measureWork, p.notify) })
	return func() {
		cancel()
		reporter.Wait()
	}
}

func (p *Process) reportSlowStart(ctx context.Context, message string, measure func() workDone, notify func(string)) {
	began, before := time.Now(), measure()
	for ticks := 1; wait.For(ctx, startTick); ticks++ {
		now := measure()
		if now.exceeds(before) {
			notify(fmt.Sprint("EXTEND_TIMEOUT_USEC=", startExtension.Microseconds()))
		}
		before = now
		if ticks%ticksPerStartMessage == 0 {
			p.Log.Info(message, "elapsed", time.Since(began).Round(time.Second),
				"read", bytesize.Format(now.readBytes), "cpu", now.cpu.Round(100*time.Millisecond))
		}
	}
}
