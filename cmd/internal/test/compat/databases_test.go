package compat

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/distcache/distcache/internal/test/testutil"
)

// checkDatabaseCount checks that the proxies of both versions offer all databases.
func (l *load) checkDatabaseCount() {
	l.t.Helper()
	for _, address := range []string{l.large.older, l.large.newer} {
		_, err := dialRedis(l.t, address).Do("SELECT", "63")
		testutil.OK(l.t, err)
	}
}

// checkHighDatabases checks that large collections with equal names stay apart in the databases on both sides of 16 and
// 32, also after restart has run.
func (l *load) checkHighDatabases(restart func()) {
	l.t.Helper()
	l.checkDatabaseCount()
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
		}
	}
	_, err := dialRedis(l.t, l.large.older).Do("INFO", "keyspace")
	testutil.OK(l.t, err)
}
