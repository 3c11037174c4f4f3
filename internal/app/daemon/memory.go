package daemon

import (
	"context"
	"errors"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/distcache/distcache/internal/base/bytesize"
)

// minMemory is the smallest allowed value of -memory-limit, in bytes.
const minMemory = 64 << 20

func setMemory(p *int64) func(string) error {
	return func(text string) error {
		n, err := bytesize.Parse(text)
		if err == nil && n < minMemory {
			err = errors.New("the minimum is 64MiB")
		}
		*p = n
		return err
	}
}

// limitMemory sets the Go runtime's soft memory limit and returns it in bytes, or 0 if there is no limit. It uses
// -memory-limit if set, otherwise GOMEMLIMIT, otherwise 90% of the cgroup's memory limit.
func (o *Options) limitMemory() int64 {
	limit := o.memory
	if limit == 0 && os.Getenv("GOMEMLIMIT") == "" {
		limit = cgroupMemoryLimit() / 10 * 9
	}
	if limit > 0 {
		debug.SetMemoryLimit(limit)
	}
	if set := debug.SetMemoryLimit(-1); set < math.MaxInt64 {
		return set
	}
	return 0
}

// Buffers returns how many bytes a server may use for one kind of buffer, such as its unsent responses. The result is
// one eighth of the process's memory limit, and at most 256 MiB.
func (p *Process) Buffers() int {
	const maxBytes = 256 << 20
	if p.Memory == 0 {
		return maxBytes
	}
	return int(min(maxBytes, p.Memory/8))
}

const (
	memoryTick = 10 * time.Second
	// maxIdleMemory is how many bytes of unused heap the process may keep before returning them to the OS.
	maxIdleMemory = 64 << 20
)

// ReleaseIdleMemory periodically returns unused heap to the operating system, until ctx is canceled. Without it, the Go
// runtime keeps the memory for minutes after a burst of requests.
func ReleaseIdleMemory(ctx context.Context) {
	t := time.NewTicker(memoryTick)
	defer t.Stop()
	free := []metrics.Sample{{Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/unused:bytes"}}
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		if metrics.Read(free); free[0].Value.Uint64()+free[1].Value.Uint64() > maxIdleMemory {
			debug.FreeOSMemory()
		}
	}
}
