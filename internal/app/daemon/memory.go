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

// minMemory is the least -memory-limit.
const minMemory = 64 << 20

func setMemory(p *int64) func(string) error {
	return func(text string) error {
		n, err := bytesize.Parse(text)
		if err == nil && n < minMemory {
			err = errors.New("that is too little to work with: 64MiB is the least")
		}
		*p = n
		return err
	}
}

// limitMemory bounds the memory of this process: by -memory-limit, or by nine tenths of what its control group may
// have. GOMEMLIMIT, if it is set, counts without -memory-limit. It gives the limit, 0 if there is none.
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

// Buffers is how much of this process's memory one kind of waiting bytes may take.
func (p *Process) Buffers() int {
	const maxBytes = 256 << 20
	if p.Memory == 0 {
		return maxBytes
	}
	return int(min(maxBytes, p.Memory/8))
}

const (
	memoryTick = 10 * time.Second
	// freeMemory is how much unused memory may be kept for later.
	maxIdleMemory = 64 << 20
)

// ReleaseIdleMemory returns memory to the system after a flood of requests, until ctx ends. The runtime by itself keeps
// what was once needed for minutes.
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
