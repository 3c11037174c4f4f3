package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
)

// logins is the number of logins that rollBackByBackup stores, and loginDB is their Redis database.
const (
	logins  = 60
	loginDB = "5"
)

// rollBackByBackup upgrades a cluster and fills it. It then takes the steps of "Roll back with a backup" in
// docs/upgrades/README.md, and checks that the programs in the directory before serve all the data.
func rollBackByBackup(t *testing.T, before string, newer version, seal string) {
	ctx, dir := t.Context(), t.TempDir()
	f := &upgradeCluster{recorder: recorder{t: t, bin: before}, ctx: ctx}
	var err error
	f.servers, err = daemons.NewCluster(f.config(dir), 3)
	testutil.OK(t, err)
	var redis []string
	for _, s := range f.servers {
		redisFlags, address := f.redisFlags()
		redis = append(redis, address)
		s.Flags(slices.Concat(f.sealFlags(dir, "key-"+s.Name, seal), redisFlags,
			[]string{"-allow-flush", "-cluster", f.servers.Members(), "-timeout", requestTimeout.String()})...)
	}
	f.start(f.servers...)
	n1 := f.servers[0]
	for _, s := range f.servers {
		f.restartWith(newer.bin, s)
	}
	f.waitForNewestLevel()
	var held contents
	upgraded := recorder{t: t, bin: newer.bin}
	upgraded.fill(&held, n1, redis[0])
	testutil.OK(t, held.killWide(ctx, dialRedis(t, redis[0]), f.connect(n1)))
	upgraded.limit(&held, n1)
	storeLogins(t, redis[0])

	backup := filepath.Join(dir, "rollback.backup")
	upgraded.admin(n1.Dir, "-connect", "UNIX:admin.sock", "backup", backup)
	// A backup job that still has the older dc_admin must work too.
	f.admin(n1.Dir, "-connect", "UNIX:admin.sock", "backup", filepath.Join(dir, "nightly.backup"))
	for _, s := range f.servers {
		testutil.OK(t, s.Stop())
		testutil.OK(t, os.Rename(s.Dir, s.Dir+".new"))
		s.Command[0] = filepath.Join(before, "dc_server")
	}
	f.admin(dir, "backup", "-verify", backup)
	f.start(f.servers...)
	f.waitForNewestLevel()
	f.admin(n1.Dir, "-connect", "UNIX:admin.sock", "restore", backup)

	for i, s := range f.servers {
		testutil.OK(t, held.verify(ctx, f.connect(s), true))
		checkLogins(t, redis[i])
	}
	f.admin(n1.Dir, "-connect", "UNIX:admin.sock", "verify")
}

// storeLogins stores logins of mixed sizes through the Redis listener at address.
func storeLogins(t *testing.T, address string) {
	t.Helper()
	commands := [][]string{{"SELECT", loginDB}}
	for i := range logins {
		key, value := mixedRecord(i)
		commands = append(commands, []string{"SET", string(key), string(value), "EX", "86400"})
	}
	testutil.OK(t, doAll(dialRedis(t, address), commands))
}

// checkLogins checks that the Redis listener at address serves the logins of storeLogins.
func checkLogins(t *testing.T, address string) {
	t.Helper()
	conn := dialRedis(t, address)
	_, err := conn.Do("SELECT", loginDB)
	testutil.OK(t, err)
	for i := range logins {
		key, want := mixedRecord(i)
		if got, err := conn.Do("GET", string(key)); err != nil || got != string(want) {
			t.Errorf("%s: %s is missing or wrong: %v", address, key, err)
		}
	}
}

func mixedRecord(i int) (key, value []byte) {
	sizes := []int{100, os.Getpagesize()/2 - 100 + i%100, 100_000}
	name := fmt.Sprint("record ", i)
	return []byte(name), data(name, sizes[i%len(sizes)])
}
