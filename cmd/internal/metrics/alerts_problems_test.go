package metrics_test

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/metrics"
	"github.com/distcache/distcache/cmd/internal/metrics/node"
	"github.com/distcache/distcache/internal/monitoring/diskfault"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// A fakeNode is a member of a cluster of three voters. Its status never changes.
type fakeNode struct{ status raftstore.Status }

func (n fakeNode) Status() raftstore.Status         { return n.status }
func (fakeNode) Metrics() raftstore.Metrics         { return raftstore.Metrics{Voters: 3} }
func (fakeNode) Len() int                           { return 0 }
func (fakeNode) Dropped() (expired, evicted uint64) { return 0, 0 }

// registry returns the metrics that dc_server would export for n.
func (n fakeNode) registry() *prometheus.Registry {
	reg := prometheus.NewRegistry()
	node.Add(reg, n)
	metrics.AddSessions(reg, n, n.status.Limit)
	daysLeft := func() float64 { return time.Until(*n.status.Expires).Hours() / 24 }
	metrics.AddCertificate(reg, daysLeft, func() float64 { return 365 })
	reg.MustRegister(metrics.Collector(func(out metrics.Out) {
		out.Gauge("build_info", "", 1, "version", n.status.Version+" (go1.26, linux/amd64)")
	}))
	return reg
}

// recordNodes returns a recording of an hour of nodes with the given statuses.
func recordNodes(t *testing.T, statuses []raftstore.Status) recording {
	r := recording{step: 4 * time.Minute, evaluation: 4 * time.Minute, length: time.Hour}
	steps := int(r.length / r.step)
	for i, s := range statuses {
		for line := range strings.Lines(scrape(t, fakeNode{s}.registry())) {
			if strings.HasPrefix(line, "distcache_") {
				space := strings.LastIndex(line, " ")
				value := strings.TrimSpace(line[space:])
				r.series = append(r.series, timeSeries{withTarget(line[:space], i), strings.Repeat(value+" ", steps)})
			}
		}
	}
	return r
}

// TestAlertsAgreeWithCheck changes the status of one of three nodes. If "dc_admin check" then reports a problem, the
// nodes' metrics must raise one alert for it, and otherwise none.
func TestAlertsAgreeWithCheck(t *testing.T) {
	testutil.Large(t)
	testutil.Needs(t, "promtool")
	type status = raftstore.Status
	healthy := status{Role: raftstore.RoleFollower, Leader: "n0", Voter: true, Limit: 1000,
		Process: raftstore.Process{Version: "1.0.0", Certificate: "node", Expires: new(time.Now().AddDate(1, 0, 0))}}
	for name, c := range map[string]struct {
		change func(*status)
		want   string
	}{
		"healthy":        {func(*status) {}, ""},
		"known commit":   {func(s *status) { s.Version = "1.0.0+1a2b3c4d" }, ""},
		"other version":  {func(s *status) { s.Version = "1.1.0" }, "DistcacheUpgradeUnfinished"},
		"fewer sessions": {func(s *status) { s.Limit = 500 }, "DistcacheLimitsDiffer"},
		"unlimited":      {func(s *status) { s.Limit = 0 }, "DistcacheLimitsDiffer"},
		"fewer bytes":    {func(s *status) { s.MaxBytes = 500 }, "DistcacheLimitsDiffer"},
		"damaged":        {func(s *status) { s.Damage = "text" }, "DistcacheDamaged"},
		"files lost":     {func(s *status) { s.Damage = diskfault.FilesLost }, "DistcacheFilesLost"},
		"diverged":       {func(s *status) { s.Divergence = "text" }, "DistcacheDiverged"},
		"outpaced":       {func(s *status) { s.Outpaced = "text" }, "DistcacheProblem"},
		"insecure":       {func(s *status) { s.Insecure = true }, "DistcacheProblem"},
		"seal key":       {func(s *status) { s.SealTrouble = "text" }, "DistcacheProblem"},
		"undecryptable": {func(s *status) {
			s.SealTrouble = "text"
			s.Undecryptable = 1
		}, "DistcacheCannotDecrypt"},
		"full disk":        {func(s *status) { s.DiskTrouble = diskfault.OwnDiskFull }, "DistcacheDiskNearlyFull"},
		"aborted transfer": {func(s *status) { s.DiskTrouble = diskfault.SnapshotAborted }, "DistcacheProblem"},
		"slow disk":        {func(s *status) { s.DiskSlow = "text" }, "DistcacheDiskSlow"},
		"slow disk with another problem": {func(s *status) {
			s.DiskSlow = "text"
			s.DiskTrouble = "text"
		}, "DistcacheDiskSlow DistcacheProblem"},
		"refused certificate": {func(s *status) { s.CertificateTrouble = "text" }, "DistcacheProblem"},
		"old certificate": {func(s *status) { s.Expires = new(time.Now().AddDate(0, 0, 3)) },
			"DistcacheCertificateExpires"},
		"disk limit": {func(s *status) { s.DiskLimit = 500 }, "DistcacheDiskLimit"},
		"full cache": {func(s *status) { s.Databases = &raftstore.Databases{{Full: 1}} }, ""},
		"eviction": {func(s *status) { s.Databases = &raftstore.Databases{{Evicting: "text"}} },
			"DistcacheKeysEvicted"},
		"collections without a TTL": {func(s *status) { s.Databases = &raftstore.Databases{{Spared: 0.9}} },
			"DistcacheProblem"},
		"kept database": {func(s *status) {
			s.Databases = &raftstore.Databases{{Limit: raftstore.Limit{Keep: true}, Full: 0.9}}
		}, "DistcacheKeptDatabaseNearlyFull"},
	} {
		t.Run(name, func(t *testing.T) {
			statuses := []status{healthy, healthy, healthy}
			c.change(&statuses[0])
			var members []raftstore.Member
			for _, s := range statuses {
				members = append(members, raftstore.Member{Role: s.Role, Voter: s.Voter, Limit: s.Limit,
					MaxBytes: s.MaxBytes, Process: s.Process})
			}
			problems := admin.Problems(statuses[0], members)
			if (len(problems) == 0) != (c.want == "") {
				t.Errorf("check reports %v, but the expected alerts are %q", problems, c.want)
			}
			recordNodes(t, statuses).checkAlerts(t, strings.Fields(c.want)...)
		})
	}
}

// TestReplacedKeyFileRaisesAnAlert checks that the alert fires although the problem is reported for only ten minutes.
func TestReplacedKeyFileRaisesAnAlert(t *testing.T) {
	testutil.Large(t)
	testutil.Needs(t, "promtool")
	problems := timeSeries{withTarget(`distcache_problems{kind="seal"}`, 0), "0x5 1x8 0x15"}
	r := recording{series: []timeSeries{problems}, step: time.Minute, evaluation: time.Minute, length: 30 * time.Minute}
	r.checkAlerts(t, "DistcacheProblem")
}
