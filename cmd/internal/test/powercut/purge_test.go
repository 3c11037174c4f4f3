package powercut

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/distcache/distcache/internal/test/ledger"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// erasedUser starts the keys that the activity "purge" deletes and erases.
const erasedUser = "erased-user-"

// purge stores and deletes the keys of a user, and then purges all nodes while clients write, the leader first.
func (r *recorder) purge() {
	own := ledger.Keys(erasedUser, 100)
	r.set(ledger.RandomValues(r.random, own, 2000))
	for _, node := range nodes {
		r.poll("the user in the state file of "+node, func() bool {
			_, err := r.try("grep -q %s /data/%s/state.db", erasedUser, node)
			return err == nil
		})
	}
	conn, err := workload.Dial(r.redis[0], replyTimeout)
	testutil.OK(r.t, err)
	defer conn.Close()
	testutil.OK(r.t, r.ledger.Record(ledger.SameValue(own, ledger.Absent), func() error {
		_, err := conn.Do(append([]string{"DEL"}, own...)...)
		return err
	}))

	leader := r.status("n1").Leader
	followers := slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return node == leader })
	r.purgedAt = map[string]int64{}
	r.begin = r.ledger.Now()
	r.whileWriting(func() {
		for _, node := range append([]string{leader}, followers...) {
			r.sh("%s compact -purge", admin(node))
			r.purgedAt[node] = r.ledger.Now()
		}
	})
}

// checkErased returns an error if a file contains the erased user, although the purge of its node had succeeded by the
// given moment. dir is the directory with the files of all nodes.
func (r *recording) checkErased(dir string, moment int64) error {
	for node, purgedAt := range r.purgedAt {
		if purgedAt > moment {
			continue
		}
		file, err := testutil.FileWith(filepath.Join(dir, node), erasedUser)
		if err != nil {
			return err
		}
		if file != "" {
			return fmt.Errorf("the purge of %s had succeeded, but %s contains the erased user", node, file)
		}
	}
	return nil
}
