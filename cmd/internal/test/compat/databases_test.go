package compat

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/distcache/distcache/internal/test/testutil"
)

// highDatabasesLevel is the cluster level that adds the databases above 15.
const highDatabasesLevel = 17

// checkDatabaseCount checks that the newer proxy offers the databases of a cluster at the given level.
func (l *load) checkDatabaseCount(level int) {
	l.t.Helper()
	_, err := dialRedis(l.t, l.large.newer).Do("SELECT", "16")
	if (err == nil) != (level >= highDatabasesLevel) {
		l.t.Errorf("SELECT 16 at level %d: got %v", level, err)
	}
}

// checkHighDatabases checks that large collections with equal names stay apart in the databases on both sides of 16 and
// 32, also after restart has run. The newer proxy must notice those databases without a restart of its own. The
// collections are deleted afterwards, so that the older version can read a backup.
func (l *load) checkHighDatabases(restart func()) {
	l.t.Helper()
	l.checkDatabaseCount(highDatabasesLevel)
	databases := []int{15, 16, 31, 32, 63}
	in := func(db int, commands ...[]string) []string {
		l.t.Helper()
		return l.large.do(l.large.newer, slices.Insert(commands, 0, []string{"SELECT", strconv.Itoa(db)})...)[1:]
	}
	written := make(map[string][]string)
	for _, db := range databases {
		for _, c := range collectionTypes {
			in(db, c.commands(db*10_000, c.paged)...)
			written[fmt.Sprint(db, c.key)] = slices.Sorted(slices.Values(in(db, c.readAll(c.key))))
		}
	}
	restart()
	for _, db := range databases {
		for _, c := range collectionTypes {
			got := slices.Sorted(slices.Values(in(db, c.readAll(c.key))))
			if len(got) < c.paged || !slices.Equal(got, written[fmt.Sprint(db, c.key)]) {
				l.t.Errorf("%s in database %d has other contents than were written", c.key, db)
			}
			in(db, []string{"DEL", c.key})
		}
	}
	_, err := dialRedis(l.t, l.large.older).Do("INFO", "keyspace")
	testutil.OK(l.t, err)
}
