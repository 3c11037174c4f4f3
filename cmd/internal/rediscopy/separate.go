package rediscopy

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
)

const (
	// markerPrefix starts the name of the key with which a job recognizes two addresses of one cluster.
	markerPrefix = "dc_admin:marker:"
	// markerTTL, in seconds, removes the marker of an interrupted job.
	markerTTL = "60"
	// markerPollInterval is the pause between two looks for the marker in the source.
	markerPollInterval = 20 * time.Millisecond
	// sameClusterQuestion starts the warning of a job that cannot use a marker.
	sameClusterQuestion = "whether the source and the target are the same cluster, because "
)

// ErrSameCluster is returned by Copy, before it has copied anything, for two addresses of one distcache.
var ErrSameCluster = config.Hint(errors.New("the source and the target are the same cluster"),
	`A second copy of the keys could evict the originals. Restore a backup on a spare node, and copy from there. `+
		`See "Restore an application" in applications.md.`)

// checkSeparate returns an error if a write to the target could change the source. A master and its replicas have the
// same replication ID.
func (j *Job) checkSeparate() error {
	id := j.sourceAtStart["master_replid"]
	if id != "" && id == j.targetAtStart["master_replid"] {
		return errors.New("the source and the target are the same server, or one is a replica of the other")
	}
	if j.sourceAtStart.isRedis() || j.targetAtStart.isRedis() {
		return nil
	}
	databases, err := j.usedDatabases(j.Source)
	if err != nil || len(databases) == 0 {
		return err
	}
	return j.checkOtherCluster(j.databaseOn(j.Target, databases[0]))
}

// checkOtherCluster returns ErrSameCluster if the source sees a marker that is briefly stored in the target's database
// db. The nodes and proxies of distcache report no common ID on their Redis ports.
func (j *Job) checkOtherCluster(db int) error {
	if err := j.Target.selectDatabase(db); err != nil {
		return err
	}
	marker := markerPrefix + rand.Text()
	_, err := j.Target.do("DEL", marker) // A user who could not delete the marker must not store it.
	if err == nil {
		_, err = j.Target.do("SET", marker, "", "EX", markerTTL)
	}
	if errors.As(err, new(refusal)) {
		j.warn(sameClusterQuestion + err.Error())
		return nil
	}
	if err != nil {
		return err
	}
	verdict := j.lookForMarker(db, marker)
	_, err = j.Target.do("DEL", marker)
	return cmp.Or(verdict, err)
}

// lookForMarker returns ErrSameCluster if marker appears in the source's database db within j.MaxSourceLag.
func (j *Job) lookForMarker(db int, marker string) error {
	deadline := time.Now().Add(j.MaxSourceLag)
	for {
		isLastLook := !time.Now().Before(deadline)
		replies, err := j.Source.pipeline([]command{{"SELECT", strconv.Itoa(db)}, {"EXISTS", marker}})
		switch {
		case err != nil:
			return err
		case replies[1].text == "1":
			return ErrSameCluster
		case isRefusal(replies[0].err, "NOPERM"), isRefusal(replies[1].err, "NOPERM"):
			j.warn(fmt.Sprintf("%sthe source may not read all of database %d", sameClusterQuestion, db))
			return nil
		case isLastLook:
			return nil
		}
		time.Sleep(markerPollInterval)
	}
}
