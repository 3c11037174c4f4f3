package kube

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/test/testutil"
)

// datedBackup matches the path of a backup in a job's volume.
var datedBackup = regexp.MustCompile(`/backup/distcache-\w+\.backup`)

// listedBackups returns the paths of the backups that text names, the oldest first.
func listedBackups(text string) []string {
	return slices.Compact(slices.Sorted(slices.Values(datedBackup.FindAllString(text, -1))))
}

// followWithFile runs the commands of the guide's block that has marker, after it has chosen the given backup.
func (c *cluster) followWithFile(marker, path string) {
	c.t.Helper()
	choose := datedBackup.ReplaceAllLiteralString(c.guide("containers.md", "file=/backup")[0], path)
	for _, command := range c.guide("containers.md", marker) {
		c.run(choose + "\n" + command)
	}
}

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
	files := listedBackups(logs)
	if len(files) != 3 || !strings.Contains(logs, "warning: "+files[0]+" was kept") {
		c.t.Fatalf("the logs do not list three backups, and warn of the first:\n%s", logs)
	}
	c.followWithFile("create job restore", files[0])
	logins.verify()

	c.follow(c.guide("containers.md", `"suspend": false`))
	c.runBackupJob("third-night")
	files = c.backupFiles()
	if len(files) != 4 {
		c.t.Fatalf("the volume has the backups %q, want four", files)
	}
	c.mustFail(c.guide("containers.md", "create job remove")[0], "file") // It must not delete without a name.
	c.followWithFile("create job remove", files[0])
	c.run("kubectl wait --for=condition=Complete --timeout=5m job/remove")
	if got := c.backupFiles(); !slices.Equal(got, files[1:]) {
		c.t.Errorf("the volume has the backups %q, want %q", got, files[1:])
	}
	c.run("grep -l " + valuePrefix + " ../claims/*/" + filepath.Base(files[len(files)-1]))
}

// runBackupJob runs the chart's CronJob once, as a job with the given name.
func (c *cluster) runBackupJob(name string) {
	c.t.Helper()
	c.run("kubectl create job " + name + " --from=cronjob/distcache-backup")
	c.run("kubectl wait --for=condition=Complete --timeout=5m job/" + name)
}

// backupFiles returns the sorted paths that a job sees for the files in the backup volume.
func (c *cluster) backupFiles() (paths []string) {
	c.t.Helper()
	for path := range strings.FieldsSeq(c.run("ls ../claims/*/*.backup")) {
		paths = append(paths, "/backup/"+filepath.Base(path))
	}
	return paths
}
