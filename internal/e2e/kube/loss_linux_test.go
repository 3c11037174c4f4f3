package kube

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// keptWarning matches the warning of a backup job. The group is the cluster ID in the name of the kept file.
var keptWarning = regexp.MustCompile(`warning: /backup/distcache\.backup\.kept-(\w+) was kept`)

// totalLoss empties all nodes, lets the backup job run twice, and follows the guide to bring the records back.
func totalLoss(c *cluster) {
	testutil.Needs(c.t, "busybox")
	c.run("helm install distcache ./chart " + baseValues + ",backup.enabled=true")
	c.settle(3)
	logins := c.newLedger().start()
	logins.finish()
	c.runBackupJob("before")

	old := []*pod{c.pod("distcache-0"), c.pod("distcache-1"), c.pod("distcache-2")}
	c.run("kubectl scale statefulset/distcache --replicas=0")
	c.waitUntilDeleted(old...)
	c.run("kubectl delete pvc sessions-distcache-0 sessions-distcache-1 sessions-distcache-2")
	c.run("kubectl scale statefulset/distcache --replicas=3")
	c.run("kubectl wait --for=create --timeout=5m pod/distcache-0 pod/distcache-1 pod/distcache-2")
	c.settle(3)
	c.runBackupJob("first-night")
	c.runBackupJob("second-night")
	c.run("kubectl delete job first-night --cascade=foreground") // Kubernetes keeps only the latest jobs.

	logs := c.follow(c.guide("containers.md", `"suspend": true`))
	match := keptWarning.FindStringSubmatch(logs)
	if match == nil {
		c.t.Fatalf("the logs name no kept file:\n%s", logs)
	}
	setKept := strings.Replace(c.guide("containers.md", "kept=")[0], "CLUSTER", match[1], 1)
	followWithKept := func(marker string) {
		for _, command := range c.guide("containers.md", marker) {
			c.run(setKept + "\n" + command)
		}
	}
	followWithKept("create job restore")
	logins.verify()

	c.follow(c.guide("containers.md", `"suspend": false`))
	c.runBackupJob("third-night")
	c.expectBackupFiles("distcache.backup", "distcache.backup.kept-"+match[1])
	c.mustFail(c.guide("containers.md", "create job remove")[0], "kept") // It must not delete the only backup.
	followWithKept("create job remove")
	c.run("kubectl wait --for=condition=Complete --timeout=5m job/remove")
	c.expectBackupFiles("distcache.backup")
	c.run("grep -l " + valuePrefix + " ../claims/*/distcache.backup")
}

// runBackupJob runs the chart's CronJob once, as a job with the given name.
func (c *cluster) runBackupJob(name string) {
	c.t.Helper()
	c.run("kubectl create job " + name + " --from=cronjob/distcache-backup")
	c.run("kubectl wait --for=condition=Complete --timeout=5m job/" + name)
}

// expectBackupFiles checks the sorted names of the files in the backup volume.
func (c *cluster) expectBackupFiles(want ...string) {
	c.t.Helper()
	var got []string
	for _, path := range strings.Fields(c.run("ls ../claims/*/distcache.backup*")) {
		got = append(got, filepath.Base(path))
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("the backup volume has the files %q, want %q", got, want)
	}
}
