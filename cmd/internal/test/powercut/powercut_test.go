package powercut

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// A scenario is a configuration of the nodes and their disk, and the activities during which the power is cut.
type scenario struct {
	name       string
	raftLog    string
	sealed     bool
	large      bool   // large is true if the state files are large enough to store their freelists.
	mount      string // mount is the script that makes the disk's directory /data available as /data.
	activities []string
	// control is true if the file system breaks its promises, so that the checks must find a fault.
	control bool
	// survival lists the possible shares of the disk's cache that survive a cut. Each cut picks one.
	survival []float64
}

const (
	mountData = " /dev/vda /disk; mkdir /disk/data; mount -o bind /disk/data /data"
	// A volatile overlay ignores fsync.
	mountVolatile = "mount -t ext4 /dev/vda /disk; mkdir /disk/data /disk/work /tmp/none; sync; " +
		"mount -t overlay -o lowerdir=/tmp/none,upperdir=/disk/data,workdir=/disk/work,volatile overlay /data"
)

var (
	anySurvival     = []float64{0, 0.5, 0.5, 0.5, 1}
	plainActivities = []string{"first-start", "writes", "compact", "restore", "snapshot", "replace", "purge"}

	scenarios = []scenario{
		{name: "bolt", raftLog: "bolt", mount: "mount -t ext4" + mountData, survival: anySurvival,
			activities: plainActivities},
		{name: "wal", raftLog: "wal", mount: "mount -t ext4" + mountData, survival: anySurvival,
			activities: plainActivities},
		{name: "seal", raftLog: "bolt", sealed: true, mount: "mount -t ext4" + mountData, survival: anySurvival,
			activities: []string{"first-start", "writes", "compact", "restore", "add-ring", "drop-ring", "purge"}},
		{name: "freelist", raftLog: "bolt", large: true, mount: "mount -t ext4" + mountData, survival: anySurvival,
			activities: []string{"writes", "compact", "restore", "snapshot", "replace"}},
		// This control loses only the guest's page cache, and the next control only the disk's cache.
		{name: "no-fsync", raftLog: "bolt", mount: mountVolatile, survival: []float64{1},
			activities: []string{"writes"}, control: true},
		{name: "no-flush", raftLog: "bolt", mount: "mount -t ext4 -o barrier=0" + mountData, survival: []float64{0.5},
			activities: []string{"writes"}, control: true},
	}
)

// selectScenarios returns the scenarios in list, which has items of the form SCENARIO or SCENARIO:ACTIVITY, separated
// by commas or spaces. An empty list selects everything.
func selectScenarios(list string) (selected []scenario, err error) {
	items := strings.Fields(strings.ReplaceAll(list, ",", " "))
	var known, help []string
	for _, s := range scenarios {
		known, help = append(known, s.name), append(help, s.name+": "+strings.Join(s.activities, ", "))
		s.activities = slices.DeleteFunc(slices.Clone(s.activities), func(activity string) bool {
			item := s.name + ":" + activity
			known = append(known, item)
			return len(items) > 0 && !slices.Contains(items, s.name) && !slices.Contains(items, item)
		})
		if len(s.activities) > 0 {
			selected = append(selected, s)
		}
	}
	for _, item := range items {
		if !slices.Contains(known, item) {
			return nil, fmt.Errorf("%q is neither SCENARIO nor SCENARIO:ACTIVITY. These exist:\n%s", item,
				strings.Join(help, "\n"))
		}
	}
	return selected, nil
}

// TestPowerCuts cuts the power at DISTCACHE_POWERCUT moments of each activity. DISTCACHE_POWERCUT_SCENARIOS selects
// scenarios and activities.
func TestPowerCuts(t *testing.T) {
	setting := os.Getenv("DISTCACHE_POWERCUT")
	if setting == "" {
		t.Skip(`"make powercut" runs this test`)
	}
	moments, err := strconv.Atoi(setting)
	if err != nil || moments < 1 {
		t.Fatalf("the number of moments must be at least 1, but is %q", setting)
	}
	selected, err := selectScenarios(os.Getenv("DISTCACHE_POWERCUT_SCENARIOS"))
	testutil.OK(t, err)
	sys := buildSystem(t)
	for _, s := range selected {
		t.Run(s.name, func(t *testing.T) {
			// The seed is fixed, but the guest's timing differs from run to run, and so does the write log.
			random := rand.New(rand.NewPCG(1, 0))
			rec := record(t, sys, s, random)
			faults := replay(t, sys, rec, moments, random)
			switch {
			case !s.control && len(faults) > 0:
				t.Error(errors.Join(faults...))
			case s.control && len(faults) == 0:
				t.Error("the checks found no fault, although the file system was set up to lose writes")
			case s.control:
				t.Logf("as it must, the control has failed: %.300v", faults[0].Error())
			}
		})
	}
}

// replay checks power cuts at up to the given number of moments of each activity in rec, and returns the faults. For a
// control it stops at the first fault.
func replay(t *testing.T, sys system, rec *recording, moments int, random *rand.Rand) (faults []error) {
	log, err := os.Open(rec.writeLog)
	testutil.OK(t, err)
	defer log.Close()
	ops := readWriteLog(io.NewSectionReader(log, 0, rec.ledger.Now()))
	r := &replayer{t: t, log: log, flushed: rec.empty, future: ops}
	host := newHost(t, sys, rec)
	for _, s := range rec.spans {
		started := time.Now()
		picked, of := pickMoments(ops, s, moments, rec.control, random)
		for _, moment := range picked {
			share := rec.survival[random.IntN(len(rec.survival))]
			r.cut(host.image, moment, func() bool { return random.Float64() < share })
			if err := host.check(moment); err != nil {
				faults = append(faults, fmt.Errorf("a cut during %s, at %d of the write log, with %.0f %% of the "+
					"disk's cache: %w", s.activity, moment, 100*share, err))
				if rec.control {
					return faults
				}
			}
		}
		t.Logf("checked %d of the %d moments of %s in %v", len(picked), of, s.activity,
			time.Since(started).Round(time.Second))
	}
	return faults
}

// pickMoments returns up to n moments of s in ascending order, and the number of moments from which it chose. The last
// moment is the end of s. The others are just before flushes, when the disk's cache holds the most. For a control,
// which lacks flushes, they are before any write.
func pickMoments(ops []diskOp, s span, n int, control bool, random *rand.Rand) (picked []int64, of int) {
	for _, op := range ops {
		if s.begin <= op.moment && op.moment < s.end && (control || op.isFlush()) {
			picked = append(picked, op.moment)
		}
	}
	of = len(picked) + 1
	random.Shuffle(len(picked), func(i, j int) { picked[i], picked[j] = picked[j], picked[i] })
	picked = append(picked[:min(n, of)-1], s.end)
	slices.Sort(picked)
	return picked, of
}

// A host runs three nodes on the files of a disk image.
type host struct {
	t *testing.T
	*recording
	dir   string
	image string
	nodes daemons.Cluster
	redis []string
}

func newHost(t *testing.T, sys system, rec *recording) *host {
	dir := testutil.ShortDir(t)
	h := &host{t: t, recording: rec, dir: dir, image: filepath.Join(dir, "image")}
	config := daemons.Config{Program: []string{filepath.Join(sys.bin, "dc_server")}, Dir: filepath.Join(dir, "data")}
	var err error
	h.redis, err = procs.FreeAddresses(len(nodes))
	testutil.OK(t, err)
	for i, name := range nodes {
		n, err := daemons.NewServer(config, name)
		testutil.OK(t, err)
		n.Flags(rec.flags(config.Dir, name, h.redis[i])...)
		h.nodes = append(h.nodes, n)
	}
	return h
}

// check starts the nodes from h.image, which a power cut at the given moment has left. It returns an error if a node
// stops or does not become ready, if the data contradict the ledger, if the nodes have different data, or if purged
// data have come back.
func (h *host) check(moment int64) error {
	testutil.OK(h.t, os.RemoveAll(filepath.Join(h.dir, "data")))
	extract(h.t, h.image, h.dir)
	if err := h.checkErased(filepath.Join(h.dir, "data"), moment); err != nil {
		return err
	}
	defer h.nodes.Kill()
	for _, n := range h.nodes {
		testutil.OK(h.t, n.Start())
	}
	ctx, cancel := context.WithTimeout(h.t.Context(), testutil.Timeout)
	defer cancel()
	for {
		fault, notYet := h.inspect(ctx, moment)
		for _, n := range h.nodes {
			fault = cmp.Or(fault, n.Died())
		}
		if fault != nil || notYet == nil {
			return fault
		}
		if time.Sleep(100 * time.Millisecond); ctx.Err() != nil {
			return fmt.Errorf("the cluster has not come back: %w\n%s\n\n%s\n\n%s", notYet, h.nodes[0].Log(),
				h.nodes[1].Log(), h.nodes[2].Log())
		}
	}
}

// inspect makes one attempt to check the nodes' data. It returns notYet if the nodes are not ready for that.
func (h *host) inspect(ctx context.Context, moment int64) (fault, notYet error) {
	for _, n := range h.nodes {
		admin := n.Admin()
		defer admin.Close()
		if why, err := admin.Ready(ctx); err != nil || why != "" {
			return nil, fmt.Errorf("%s is not ready: %s", n.Name, cmp.Or(why, fmt.Sprint(err)))
		}
	}
	// Each node decrypts with its own key file, so ask all of them.
	for _, address := range h.redis {
		found, err := h.read(address)
		if err != nil {
			return nil, err
		}
		if fault := h.checkValues(found, moment); fault != nil {
			return fault, nil
		}
	}
	admin := h.nodes[0].Admin()
	defer admin.Close()
	report, err := admin.Verify(ctx)
	if err != nil || report.OK {
		return nil, err
	}
	if slices.ContainsFunc(report.Members, func(m raftstore.VerifiedMember) bool {
		return m.Verdict == raftstore.VerdictDiffers || m.Verdict == raftstore.VerdictUndecided
	}) {
		return fmt.Errorf("the nodes have different data: %+v", report), nil
	}
	return nil, fmt.Errorf("not all nodes could be verified: %+v", report)
}

func TestSelectScenarios(t *testing.T) {
	selected, err := selectScenarios("no-flush, wal:snapshot,wal:writes")
	testutil.OK(t, err)
	if len(selected) != 2 || !slices.Equal(selected[0].activities, []string{"writes", "snapshot"}) ||
		selected[1].name != "no-flush" {
		t.Errorf("selected %+v", selected)
	}
	if all, err := selectScenarios(""); err != nil || len(all) != len(scenarios) {
		t.Errorf("an empty list selects %d scenarios, %v", len(all), err)
	}
	if _, err := selectScenarios("bolt:drop-ring"); err == nil {
		t.Error("an activity of another scenario is accepted")
	}
}
