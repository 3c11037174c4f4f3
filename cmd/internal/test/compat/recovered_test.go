package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/recorded"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// recordRecovered archives two clusters that "dc_admin recover" has made from the stopped servers in dir. Node n1 has
// run since its recovery. Node n2 has not, so its cluster has no ID yet.
func (r recorder) recordRecovered(held contents, dir, seal string, servers daemons.Cluster) {
	n1, n2 := servers[0], servers[1]
	r.admin(dir, "recover", "-data", n1.Dir, "-yes")
	r.admin(dir, "recover", "-data", n2.Dir, "-yes")
	n1.Flags(r.sealFlags(dir, "key-n1", seal)...)
	r.start(n1)
	held.RecoveredFrom = held.ClusterID
	held.ClusterID = r.clusterID(n1)
	r.waitForFlush(daemons.Cluster{n1})
	n1.Kill()
	testutil.OK(r.t, held.write(filepath.Join(dir, contentsFile)))
	testutil.OK(r.t, os.RemoveAll(servers[2].Dir))
	r.pack(dir, "recovered-"+seal, "key", "key-n3")
}

// clusterID waits until the cluster of s has an ID, and returns the ID.
func (r recorder) clusterID(s *daemons.Server) string {
	r.t.Helper()
	var st raftstore.Status
	testutil.Until(r.t, func() (err error) {
		if st, err = s.Status(r.t.Context()); err == nil && st.ClusterID == "" {
			err = fmt.Errorf("%s has no cluster ID", s.Name)
		}
		return err
	})
	return st.ClusterID
}

// TestRecoveredClusters checks that a cluster that an earlier release has recovered keeps its data, and knows which
// cluster it came from. Proxies need that ID to accept the recovered cluster.
func TestRecoveredClusters(t *testing.T) {
	t.Parallel()
	forEachArchive(t, "recovered-", func(t *testing.T, archive string) {
		dir := recorded.Unpack(t, archive)
		for name, hasRun := range map[string]bool{"n1": true, "n2": false} {
			n := nodeIn(t, dir, name)
			s := n.open(t)
			n.held.mustBeIn(t, s, false)
			testutil.Eventually(t, name+" has a cluster ID", func() bool { return s.Status().ClusterID != "" })
			st := s.Status()
			if st.RecoveredFrom != n.held.RecoveredFrom || st.ClusterID == st.RecoveredFrom ||
				(st.ClusterID == n.held.ClusterID) != hasRun {
				t.Errorf("%s is in cluster %s, recovered from %s; the release recorded n1 in %s, recovered from %s",
					name, st.ClusterID, st.RecoveredFrom, n.held.ClusterID, n.held.RecoveredFrom)
			}
		}
	})
}
