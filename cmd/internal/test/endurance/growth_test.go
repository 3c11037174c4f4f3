package endurance

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

const (
	periods = 6
	mib     = 1 << 20
)

// A series holds the samples of one resource of one process, for each period of the run.
type series struct {
	name    string
	step    float64 // step is the largest increase that is never a sign of a leak.
	samples [periods][]float64
}

func (s *series) medians() (medians []float64) {
	for _, samples := range s.samples {
		medians = append(medians, slices.Sorted(slices.Values(samples))[len(samples)/2])
	}
	return medians
}

// grows reports whether the resource still grows in the last third of the run: whether the last period exceeds all
// periods of the first two thirds by more than a tenth and by more than s.step. It compares medians, so that a burst
// during a restart does not count.
func (s *series) grows() bool {
	medians := s.medians()
	before := slices.Max(medians[:periods*2/3])
	return medians[periods-1]-before > max(before/10, s.step)
}

func (s *series) String() string {
	text := fmt.Sprintf("%-26s", s.name)
	for _, median := range s.medians() {
		text += fmt.Sprintf("%7.0f", median)
	}
	return text
}

// A usage holds the series of all resources, in the order of their first samples.
type usage []*series

func (u *usage) add(period int, name string, step, value float64) {
	at := slices.IndexFunc(*u, func(s *series) bool { return s.name == name })
	if at < 0 {
		at, *u = len(*u), append(*u, &series{name: name, step: step})
	}
	(*u)[at].samples[period] = append((*u)[at].samples[period], value)
}

// sample adds one sample of each resource of each process in c.
func (u *usage) sample(t *testing.T, c *cluster, period int) {
	u.sampleProcess(t, c.proxy, c.proxyAdmin, period)
	for _, n := range c.nodes {
		u.sampleProcess(t, &n.Process, n.Dir+"/admin.sock", period)
		status, err := n.Status(t.Context())
		testutil.OK(t, err)
		const fileStep = 17 // bbolt extends a file by a little more than 16 MiB at a time.
		u.add(period, n.Name+" state file, MiB", fileStep, float64(status.StateSize)/mib)
		u.add(period, n.Name+" Raft log, MiB", fileStep, float64(status.LogSize)/mib)
		u.add(period, n.Name+" sessions and records", 0, float64(status.Sessions))
	}
}

func (u *usage) sampleProcess(t *testing.T, p *procs.Process, adminSocket string, period int) {
	testutil.OK(t, p.Died())
	used, err := p.Usage()
	testutil.OK(t, err)
	_, page := testutil.Page(t, "unix", adminSocket, "/metrics")
	metric := func(name string) float64 {
		_, rest, _ := strings.Cut(page, "\n"+name+" ")
		text, _, _ := strings.Cut(rest, "\n")
		value, err := strconv.ParseFloat(text, 64)
		testutil.OK(t, err)
		return value
	}
	u.add(period, p.Name+" memory, MiB", 8, float64(used.Anon)/mib)
	// The steps allow for a change of roles: a leader has more connections and goroutines than a follower.
	u.add(period, p.Name+" goroutines", 40, metric("go_goroutines"))
	u.add(period, p.Name+" open files", 15, metric("process_open_fds"))
}

func TestGrows(t *testing.T) {
	for _, c := range []struct {
		name    string
		medians [periods]float64
		want    bool
	}{
		{"level", [periods]float64{100, 100, 100, 100, 100, 100}, false},
		{"levels off", [periods]float64{20, 60, 90, 100, 102, 103}, false},
		{"shrinks at a restart", [periods]float64{50, 100, 100, 40, 70, 100}, false},
		{"one small step", [periods]float64{4, 4, 4, 4, 8, 8}, false},
		{"steady leak", [periods]float64{100, 110, 120, 130, 140, 150}, true},
		{"late leak", [periods]float64{100, 100, 100, 100, 110, 120}, true},
	} {
		var u usage
		for period, median := range c.medians {
			for _, value := range []float64{median, 1000 * float64(period), median} {
				u.add(period, c.name, 5, value)
			}
		}
		if got := u[0].grows(); got != c.want {
			t.Errorf("%v: grows is %v", u[0], got)
		}
	}
}
