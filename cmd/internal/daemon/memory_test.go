package daemon

import (
	"context"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"testing/synctest"
)

// TestBuffers checks that the buffer limit is one eighth of the memory limit, capped at 256 MiB, and is 256 MiB if
// there is no memory limit.
func TestBuffers(t *testing.T) {
	for memory, want := range map[int64]int{0: 256 << 20, 1 << 40: 256 << 20, 1 << 30: 128 << 20, minMemory: 8 << 20} {
		if got := (&Process{Memory: memory}).Buffers(); got != want {
			t.Errorf("with a limit of %d: %d bytes, want %d", memory, got, want)
		}
	}
}

func TestMemoryLimit(t *testing.T) {
	before := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(before)
	for text, want := range map[string]int64{"64MiB": 64 << 20, "1GiB": 1 << 30, "100000000": 100000000,
		"65536KiB": 64 << 20, "1GB": 1 << 30} {
		var o Options
		if err := setMemory(&o.memory)(text); err != nil {
			t.Errorf("%s: %v", text, err)
		}
		if got := o.limitMemory(); got != want || debug.SetMemoryLimit(-1) != want {
			t.Errorf("%s: the limit is %d, want %d", text, got, want)
		}
	}
	for _, text := range []string{"", "1", "63MiB", "-1", "x", "99999999999GiB", "9223372036854775807KiB"} {
		var o Options
		if err := setMemory(&o.memory)(text); err == nil {
			t.Errorf("%q was accepted as %d, want an error", text, o.memory)
		}
	}
	debug.SetMemoryLimit(math.MaxInt64)
	t.Setenv("GOMEMLIMIT", "1GiB")
	if got := new(Options).limitMemory(); got != 0 {
		t.Errorf("GOMEMLIMIT, which the runtime reads itself, was overridden by %d", got)
	}
}

// TestBallast checks by how much the ballast raises the live heap, from which the collector computes its next goal.
func TestBallast(t *testing.T) {
	liveMiB := func() float64 {
		runtime.GC()
		sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(sample)
		return float64(sample[0].Value.Uint64()) / (1 << 20)
	}
	for _, c := range []struct {
		ballast Ballast
		gogc    string
		memory  int64
		wantMiB float64
	}{
		{ProxyBallast, "", 0, 8}, {ProxyBallast, "", 1 << 30, 8}, {ProxyBallast, "", minMemory, 2},
		{NodeBallast, "", 0, 24}, {NodeBallast, "", 256 << 20, 8}, {NodeBallast, "100", 0, 0},
	} {
		t.Setenv("GOGC", c.gogc)
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			go (&Process{Memory: c.memory}).AllocateBallast(c.ballast)(ctx)
			synctest.Wait()
			held := liveMiB()
			cancel()
			synctest.Wait()
			if got := math.Round(held - liveMiB()); got != c.wantMiB {
				t.Errorf("%+v: the ballast has %v MiB", c, got)
			}
		})
	}
}
