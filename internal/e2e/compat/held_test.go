package compat

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
)

// inlineLevel is the last cluster level at which the state file keeps large values in its leaves.
const inlineLevel = 14

// A heldUpgrade is a cluster that is upgraded with -hold-level, and that stores records of mixed sizes.
type heldUpgrade struct {
	*upgradeCluster
	records int // records is the number of records stored so far.
}

func mixedRecord(i int) (key, value []byte) {
	sizes := []int{100, os.Getpagesize()/2 - 100 + i%100, 100_000}
	name := fmt.Sprint("record ", i)
	return []byte(name), data(name, sizes[i%len(sizes)])
}

// store adds more records.
func (h *heldUpgrade) store() {
	h.t.Helper()
	c := h.connect(h.leader())
	for range 60 {
		key, value := mixedRecord(h.records)
		_, err := c.Put(h.ctx, key, wire.Record{Value: value}, wire.Condition{})
		testutil.OK(h.t, err)
		h.records++
	}
}

// check reads all records from every node, and compares the nodes. They must be at the given level.
func (h *heldUpgrade) check(level int) {
	h.t.Helper()
	for _, s := range h.servers {
		c := h.connect(s)
		for i := range h.records {
			key, want := mixedRecord(i)
			if r, err := c.Load(h.ctx, key, true); err != nil || !bytes.Equal(r.Value, want) {
				h.t.Fatalf("%s has %d of the %d bytes of %s: %v", s.Name, len(r.Value), len(want), key, err)
			}
		}
		if st, err := s.Status(h.ctx); err != nil || st.Level != level {
			h.t.Fatalf("%s is at level %d, want %d: %v", s.Name, st.Level, level, err)
		}
	}
	h.adminAt(h.leader(), "verify")
}

// adminAt runs the older version's dc_admin on s.
func (h *heldUpgrade) adminAt(s *procs.Server, args ...string) {
	h.t.Helper()
	h.admin(s.Dir, append([]string{"-connect", "UNIX:admin.sock"}, args...)...)
}

// upgradeHeld upgrades a cluster with -hold-level, compacts it and rolls it back. It then lets the level rise, and at
// once kills one node and empties another.
func upgradeHeld(t *testing.T, before string, newer version) {
	dir := t.TempDir()
	h := &heldUpgrade{upgradeCluster: &upgradeCluster{recorder: recorder{t: t, bin: before}, ctx: t.Context()}}
	var err error
	h.servers, err = procs.NewCluster(h.config(dir), 3)
	testutil.OK(t, err)
	h.configure(dir, "bolt", false)
	h.start(h.servers...)
	h.waitForNewestLevel()
	holder, wiped, killed := h.servers[0], h.servers[1], h.servers[2]
	if h.newestLevel(holder) != inlineLevel {
		t.Skipf("this scenario starts at cluster level %d", inlineLevel)
	}
	usual := holder.Command
	upgradeAll := func() {
		holder.Command = append(slices.Clone(usual), "-hold-level")
		for _, s := range h.servers {
			h.restartWith(newer.bin, s)
		}
	}
	h.store()
	upgradeAll()
	h.store()
	for _, s := range h.servers {
		h.adminAt(s, "compact")
	}
	h.store()
	h.adminAt(holder, "backup", filepath.Join(dir, "held.backup"))
	h.check(inlineLevel)

	holder.Command = usual
	for _, s := range h.servers {
		h.restartWith(before, s)
	}
	h.check(inlineLevel)
	h.admin(dir, "backup", "-verify", "held.backup")

	upgradeAll()
	holder.Command = usual
	h.restartWith(newer.bin, holder)
	killed.Kill()
	h.startWith(newer.bin, killed)
	testutil.OK(t, wiped.Stop())
	testutil.OK(t, os.RemoveAll(wiped.Dir))
	h.startWith(newer.bin, wiped)
	h.waitForNewestLevel()
	h.store()
	h.adminAt(killed, "compact")
	h.check(newer.level)
}
