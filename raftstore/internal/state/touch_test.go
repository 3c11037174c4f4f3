package state

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/wire"
)

// TestTouchKeepsTheSealKey checks that a touch is accepted only if the value's encryption key suits the new expiry.
func TestTouchKeepsTheSealKey(t *testing.T) {
	const month, minute = 30 * 24 * time.Hour, time.Minute
	path, now := filepath.Join(t.TempDir(), "key"), time.Now().Truncate(time.Hour)
	info, err := seal.Create(path, time.Hour, now)
	testutil.OK(t, err)
	keys, err := seal.Open(path)
	testutil.OK(t, err)
	defer keys.Close()
	ours, other := entry.EncodeSchedule(info.ID, time.Hour), entry.EncodeSchedule(seal.RingID{1}, time.Hour)
	m, h := newMachine(t, manualFlush), entry.Header{Stamp: uint64(now.UnixMilli()), Version: level.Wide}
	for _, c := range []struct {
		name     string
		sealed   bool
		from, to time.Duration
		schedule []byte
		want     wire.Status
	}{
		{"same epoch", true, 70 * minute, 119 * minute, ours, wire.OK},
		{"next epoch", true, 70 * minute, 120 * minute, ours, needsValue},
		{"earlier epoch", true, 70 * minute, 59 * minute, ours, needsValue},
		{"to no expiry", true, minute, 0, ours, needsValue},
		{"from no expiry", true, 0, minute, ours, needsValue},
		{"both long-lived", true, month, 2 * month, ours, wire.OK},
		{"long-lived to no expiry", true, month, 0, ours, wire.OK},
		{"last epoch to long-lived", true, wire.MaxTimeout, month, ours, needsValue},
		{"long-lived to last epoch", true, month, wire.MaxTimeout, ours, needsValue},
		{"another key ring", true, minute, 2 * minute, other, needsValue},
		{"from a node that does not encrypt", true, minute, 2 * minute, nil, needsValue},
		{"plaintext in a cluster that encrypts", false, minute, 2 * minute, other, needsValue},
		{"plaintext", false, minute, month, nil, wire.OK},
	} {
		stored, touch := partOf(wire.DoStore, "k", []byte("v"), c.from), partOf(wire.DoTouch, "k", c.schedule, c.to)
		if stored.Sealed, touch.Sealed = c.sealed, c.schedule != nil; c.sealed {
			expiry := h.Stamp + timeoutOf(&stored)
			if entry.Lasts(timeoutOf(&stored)) {
				expiry = seal.Forever
			}
			stored.Value, err = keys.Seal(nil, 0, stored.Key, stored.Value, expiry)
			testutil.OK(t, err)
		}
		got := applyNext(t, m, h, changeOf(stored), changeOf(touch))
		if !slices.Equal(got, []wire.Status{wire.OK, c.want}) {
			t.Errorf("%s: got %v, want %v for the touch", c.name, got, c.want)
		}
	}
}

// TestTouchedBytesAreBounded checks that a small log entry cannot make a flush load any amount of data.
func TestTouchedBytesAreBounded(t *testing.T) {
	m, h := newMachine(t, manualFlush), entry.Header{Stamp: 1, Version: level.Wide}
	applyNext(t, m, h, changeOf(partOf(wire.DoStore, "k", make([]byte, maxTouchedBytes/4), 0)))
	touch := func() entry.Op { return changeOf(partOf(wire.DoTouch, "k", nil, time.Hour)) }
	for range 2 {
		got := applyNext(t, m, h, touch(), touch(), touch(), touch(), touch())
		if want := []wire.Status{wire.OK, wire.OK, wire.OK, wire.OK, needsValue}; !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
}

// TestReadsWhileValuesMove checks that reads find a record's value while flushes move it from key to key.
func TestReadsWhileValuesMove(t *testing.T) {
	options := manualFlush
	options.CacheBytes = 1
	m, h := newMachine(t, options), entry.Header{Stamp: 1, Version: level.Wide}
	m.LimitGarbage(0)
	value := []byte("the value")
	applyNext(t, m, h, changeOf(partOf(wire.DoStore, "k", value, 0)))
	var readers sync.WaitGroup
	defer readers.Wait()
	done := make(chan struct{})
	defer close(done)
	repeat := func(step func() error) {
		readers.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				if err := step(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	repeat(func() error {
		all, _, err := m.GetAll([]Name{{Records, []byte("k")}}, true, 100, 0)
		one, _, err2 := m.Get(Records, []byte("k"), 0)
		if err != nil || err2 != nil || !bytes.Equal(all[0].Bytes, value) || !bytes.Equal(one.Bytes, value) {
			return fmt.Errorf("a read misses the value: %v, %v", err, err2)
		}
		return nil
	})
	for i := range 200 {
		applyNext(t, m, h, changeOf(partOf(wire.DoTouch, "k", nil, time.Hour)))
		if m.flusher.flushNow(); i%2 == 0 {
			flush(t, m)
		}
	}
}
