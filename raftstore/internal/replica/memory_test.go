package replica_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/data/keymemory"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/cluster/testhook"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// keysThatFit is the capacity of the nodes in these tests, in short keys.
const keysThatFit = 400

func smallMemory(cfg *raftstore.Config) { cfg.KeyMemory = keysThatFit * keymemory.PerKey }

// tryKeys stores n records without a TTL in one commit. Their keys are prefix and a number.
func tryKeys(t *testing.T, s *raftstore.Store, db uint8, prefix string, n int) error {
	parts := make([]wire.Part, n)
	for i := range parts {
		parts[i] = wire.Part{Do: wire.DoStore, DB: db, Key: fmt.Append(nil, prefix, i),
			Record: wire.Record{Value: []byte("v")}}
	}
	_, err := s.Commit(rafttest.Ctx(t), parts)
	return err
}

// fillUp stores records in db until one is refused, and returns their number.
func fillUp(t *testing.T, s *raftstore.Store, db uint8, prefix string) (stored int) {
	t.Helper()
	for _, n := range []int{20, 1} {
		for ; ; stored += n {
			err := tryKeys(t, s, db, fmt.Sprint(prefix, stored, "."), n)
			if errors.Is(err, store.ErrFull) {
				break
			}
			if testutil.OK(t, err); stored > 2*keysThatFit {
				t.Fatalf("%d keys were stored, and none was refused", stored)
			}
		}
	}
	return stored
}

func setLimit(t *testing.T, s *raftstore.Store, db uint8, l raftstore.Limit) {
	t.Helper()
	testutil.OK(t, s.ChangeLimit(rafttest.Ctx(t), db, func(old *raftstore.Limit) { *old = l }))
}

func database(s *raftstore.Store, db uint8) raftstore.Database {
	for _, d := range s.Status().Databases.List() {
		if d.DB == db {
			return d
		}
	}
	return raftstore.Database{}
}

// wantCode sends a Redis command, and checks how its one-line reply begins.
func wantCode(t *testing.T, c fronttest.Client, command, want string) {
	t.Helper()
	c.Send(command + "\r\n")
	if got := c.Line(); !strings.HasPrefix(got, want) {
		t.Errorf("%.40s: got %q, want %q", command, got, want)
	}
}

func TestFullMemoryRefusesOnlyNewKeys(t *testing.T) {
	testutil.LargeButRaced(t)
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3, smallMemory)
		c.Newest()
		leader, follower := c.Leader(), c.Followers()[0]
		redis := rafttest.DialRedis(t, follower.Store)
		wantCode(t, redis, "SET login alice EX 1440", "+OK")
		wantCode(t, redis, "RPUSH jobs 1 2 3", ":3")
		const want = keysThatFit + 2 // The last write crosses the limit.
		if stored := 2 + fillUp(t, follower.Store, 0, "bot"); stored != want || leader.Len() != want {
			t.Fatalf("%d keys were acknowledged, and %d are stored, want %d", stored, leader.Len(), want)
		}
		for _, step := range [][2]string{
			{"SET visitor x EX 1440", "-OOM"},
			{"SET visitor x NX EX 1440", "-OOM"},
			{"SET page x EX 30", "-OOM"},
			{"SET visitor x XX", "$-1"},
			{"SET login alice-with-a-cart EX 1440", "+OK"},
			{"EXPIRE login 1440", ":1"},
			{"RENAME login nigol", "+OK"},
			{"SET lock x NX PX 30000", "+OK"},
			{"RPUSH jobs 4", ":4"},
			{"EVAL \"redis.call('LMOVE', 'jobs', 'taken', 'LEFT', 'LEFT') return 1\" 0", ":1"},
		} {
			wantCode(t, redis, step[0], step[1])
		}
		if err := follower.Add(rafttest.Ctx(t), []byte("session"), []byte("x"), time.Hour); err != wire.NotOK {
			t.Errorf("a new TLS session: got %v, want %v", err, wire.NotOK)
		}
		if s := leader.Status(); !s.KeyMemoryFull || s.KeyMemoryRefused == 0 || follower.Status().KeyMemoryFull {
			t.Errorf("the leader reports full = %t, and %d refusals", s.KeyMemoryFull, s.KeyMemoryRefused)
		}

		wantCode(t, redis, "DEL lock taken jobs nigol bot0.0 bot0.1", ":6")
		wantCode(t, redis, "SET visitor x EX 1440", "+OK")
		synctest.Sleep(2 * time.Minute)
		if leader.Status().KeyMemoryFull {
			t.Error("the leader has room, but still reports that it refuses keys")
		}
	})
}

// TestMarginsOfFullMemory fills the memory from database 1, and then lets each kind of key use its margin.
func TestMarginsOfFullMemory(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const capacity = 10_000 * keymemory.PerKey
		s := testcluster.Start(t, 1, func(cfg *raftstore.Config) { cfg.KeyMemory = capacity }).Leader().Store
		wantPercent := func(what string, percent int64) {
			t.Helper()
			if got := (100*s.Status().KeyMemory + capacity/4) / capacity; got != percent {
				t.Errorf("%s stop at %d%%, want %d%%", what, got, percent)
			}
		}
		testutil.OK(t, tryKeys(t, s, 1, strings.Repeat("x", 3000), 550)) // Long keys only make it quick.
		fillUp(t, s, 1, "bot")
		wantPercent("the bots", 100)
		fillUp(t, s, 0, "login")
		wantPercent("another database's logins", 103)
		setLimit(t, s, 2, raftstore.Limit{Keep: true}) // A full store accepts a limit.
		fillUp(t, s, 2, "job")
		wantPercent("kept keys", 105)
		if got := s.Status(); got.KeyMemoryDB != 1 || got.KeyMemoryDBBytes < capacity || got.KeyMemorySmall != "" {
			t.Errorf("the status names database %d with %d bytes, and warns %q", got.KeyMemoryDB, got.KeyMemoryDBBytes,
				got.KeyMemorySmall)
		}

		redis := rafttest.DialRedis(t, s)
		for _, ttl := range []string{"EX 30", "EX 600", "PX 86400000"} {
			wantCode(t, redis, "SET page x "+ttl, "-OOM")
			wantCode(t, redis, "SET lock x NX "+ttl, "+OK")
			wantCode(t, redis, "DEL lock", ":1")
		}
		const flood = 200
		for i := range flood {
			redis.Send(fmt.Sprintf("SET page%d x NX EX 300\r\n", i))
		}
		for range flood {
			redis.Line()
		}
		wantPercent("keys that pile up", 105)
		wantCode(t, redis, "SET page x NX EX 300", "-OOM")
		wantCode(t, redis, "SET lock x NX EX 30", "+OK")
	})
}

func TestPagesCountTowardsMemory(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testcluster.Start(t, 1, smallMemory).Leader().Store
		redis := rafttest.DialRedis(t, s)
		push := "RPUSH jobs" + strings.Repeat(" "+strings.Repeat("x", 1000), 40) + "\r\n"
		for i := 0; ; i++ {
			if redis.Send(push); strings.HasPrefix(redis.Line(), "-OOM") {
				break
			}
			if i > keysThatFit {
				t.Fatal("the list grows without a limit")
			}
		}
		if got := s.Status().KeyMemory; got > keysThatFit*keymemory.PerKey*keymemory.MaxPercent/100 {
			t.Errorf("the pages take %d bytes", got)
		}
		// A worker can take a job into a new key.
		fillUp(t, s, 0, "bot")
		wantCode(t, redis, "LMOVE jobs taken LEFT LEFT", "$1000")
	})
}

func TestLongKeysCountTowardsMemory(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		n := testcluster.Start(t, 1, smallMemory).Leader()
		if stored := fillUp(t, n.Store, 0, strings.Repeat("x", 400)); stored > keysThatFit/3 {
			t.Errorf("%d long keys were stored where %d short keys fit", stored, keysThatFit)
		}
		before := n.Status().KeyMemory
		if n.Restart(); n.Status().KeyMemory != before {
			t.Errorf("the keys take %d bytes after a restart, but %d before", n.Status().KeyMemory, before)
		}
	})
}

// TestEntriesInFlightCountTowardsMemory writes in many log entries at once.
func TestEntriesInFlightCountTowardsMemory(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3, smallMemory, func(cfg *raftstore.Config) {
			cfg.BatchBytes, cfg.InFlight = 512, 16
			rafttest.DelayFsync(cfg).Store(int64(time.Millisecond))
		})
		leader := c.Leader()
		const writers, keysPerWrite = 40, 30
		var stored atomic.Int64
		rafttest.RunConcurrently(writers, func(i int) {
			if tryKeys(t, leader.Store, 0, fmt.Sprint("bot", i, "."), keysPerWrite) == nil {
				stored.Add(keysPerWrite)
			}
		})
		if want := keysThatFit / keysPerWrite * keysPerWrite; int(stored.Load()) != want || leader.Len() != want {
			t.Errorf("%d keys were acknowledged, and %d are stored, want %d", stored.Load(), leader.Len(), want)
		}

		// A cache that can give way is never refused because of the entries in flight.
		_, err := leader.FlushRecords(rafttest.Ctx(t))
		testutil.OK(t, err)
		setLimit(t, leader.Store, 1, raftstore.Limit{MaxBytes: 1 << 30})
		rafttest.RunConcurrently(writers, func(i int) {
			if err := tryKeys(t, leader.Store, 1, fmt.Sprint("page", i, "."), keysPerWrite); err != nil {
				t.Error(err)
			}
		})
	})
}

func largeMemory(cfg *raftstore.Config) { cfg.KeyMemory = 2 * keysThatFit * keymemory.PerKey }

// manyKeys is a number of keys that fit in largeMemory, but not in smallMemory.
const manyKeys = keysThatFit * 3 / 2

func TestSmallMemberCostsNoKey(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3, largeMemory, func(cfg *raftstore.Config) { cfg.MaxBytes = 1 << 30 })
		large, small, third := c.Leader(), c.Followers()[0], c.Followers()[1]
		smallMemory(&small.Config)
		small.Restart()
		synctest.Sleep(3 * time.Second)
		if got := large.Status().KeyMemorySmall; got != "" {
			t.Errorf("the keys fit, but the warning is %q", got)
		}
		testutil.OK(t, tryKeys(t, large.Store, 0, "login", manyKeys))
		keys := manyKeys
		wantNoLoss := func(when string) {
			t.Helper()
			synctest.Sleep(3 * time.Second)
			testutil.OK(t, tryKeys(t, large.Store, 0, when, 1))
			c.Agree()
			if keys++; large.Len() != keys {
				t.Errorf("%s: %d of %d keys are left", when, large.Len(), keys)
			}
			if got := large.Status().KeyMemorySmall; !strings.Contains(got, small.Config.Name+" has room for only") {
				t.Errorf("%s: the warning is %q", when, got)
			}
		}
		wantNoLoss("as a follower")
		small.Stop()
		wantNoLoss("while it is down")
		small.Start()
		testcluster.Eventually(t, func() error { return large.Transfer(rafttest.Ctx(t), small.Config.Name) })
		wantNoLoss("as the leader")
		third.Stop()
		testutil.OK(t, large.RemoveNode(rafttest.Ctx(t), third.Config.Name))
		wantNoLoss("as one of two voters")
	})
}

func TestSmallQuorumDecides(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3, largeMemory)
		leader := c.Leader()
		for _, n := range c.Followers() {
			smallMemory(&n.Config)
			n.Restart()
			synctest.Sleep(3 * time.Second)
		}
		if stored := fillUp(t, leader.Store, 0, "bot"); stored != keysThatFit {
			t.Errorf("%d keys were stored, want %d", stored, keysThatFit)
		}
	})
}

func TestJoinNeedsMemoryForTheKeys(t *testing.T) {
	const large = 2 * keysThatFit * keymemory.PerKey
	for name, tc := range map[string]struct {
		keys      int
		keyMemory int64
		isRefused bool
	}{
		"a small node":                      {manyKeys, large / 2, true},
		"a small node, and few keys":        {keysThatFit / 2, large / 2, false},
		"an equal node, and a full cluster": {2*keysThatFit + 10, large * 98 / 100, false},
		"a node without a limit":            {manyKeys, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.Bubble(t, func(t *testing.T) {
				c := testcluster.Start(t, 1, largeMemory)
				leader := c.Leader()
				testutil.OK(t, tryKeys(t, leader.Store, 0, "login", tc.keys))
				joiner := c.Add("n2", func(cfg *raftstore.Config) {
					cfg.Peer, cfg.Join = testcluster.FreeAddress(t), []string{leader.Config.Peer}
					cfg.KeyMemory = tc.keyMemory
				})
				joiner.Start()
				if tc.isRefused {
					testutil.Eventually(t, "the node says why it cannot join", func() bool {
						return strings.Contains(joiner.Status().Reason, "n2 has too little memory")
					})
					joiner.Config.KeyMemory = large
					joiner.Restart()
				}
				joiner.Voters("n1", "n2")
			})
		})
	}
}

func TestOnlyCachesGiveWay(t *testing.T) { checkOnlyCachesGiveWay(t, false) }

func TestOnlyCachesGiveWayDuringAnUpgrade(t *testing.T) { checkOnlyCachesGiveWay(t, true) }

func checkOnlyCachesGiveWay(t *testing.T, holdsLevel bool) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3, smallMemory, func(cfg *raftstore.Config) { cfg.HoldLevel = holdsLevel })
		s, follower := c.Leader().Store, c.Followers()[0]
		const logins, cache, queue = 0, 1, 2
		setLimit(t, s, cache, raftstore.Limit{MaxBytes: 1 << 30})
		setLimit(t, s, queue, raftstore.Limit{MaxKeys: 1000, Keep: true})
		testutil.OK(t, tryKeys(t, s, queue, "job", 50))
		rafttest.RunConcurrently(100, func(i int) { rafttest.Add(t, s, i) })
		for round := range 30 {
			testutil.OK(t, tryKeys(t, s, cache, fmt.Sprint("page", round, "."), 20))
		}
		synctest.Sleep(2 * time.Second) // The leader evicts without further writes.
		c.Agree()
		if got := s.Status(); got.KeyMemory > got.KeyMemoryLimit*(keymemory.TightPercent+1)/100 {
			t.Errorf("the keys take %d of %d bytes", got.KeyMemory, got.KeyMemoryLimit)
		}
		if got := database(follower.Store, cache).Evicting; !strings.Contains(got, "memory was nearly full") {
			t.Errorf("the cause of the evictions is %q", got)
		}
		redis := rafttest.DialRedis(t, follower.Store)
		redis.Send("CONFIG GET maxmemory-policy\r\n")
		redis.Want("*2\r\n$16\r\nmaxmemory-policy\r\n$10\r\nnoeviction\r\n")

		stored := fillUp(t, s, logins, "login")
		c.Agree()
		status := follower.Status()
		if got := database(follower.Store, logins).Keys; got != int64(stored) || stored < keysThatFit*7/10 {
			t.Errorf("%d logins were acknowledged, and %d are stored", stored, got)
		}
		if got := database(follower.Store, cache); got.Keys != 0 || strings.Contains(got.Evicting, "lower limit") {
			t.Errorf("the cache has %d keys left, and the advice is %q", got.Keys, got.Evicting)
		}
		if got := database(follower.Store, queue).Keys; got != 50 {
			t.Errorf("%d of 50 jobs are left", got)
		}
		if sessions := status.Sessions - status.Records; sessions > keysThatFit/10 {
			t.Errorf("%d TLS sessions are left", sessions)
		}
		rafttest.WantSameState(t, c)
	})
}

// TestCacheGivesWayToAKeptDatabase lets a kept database exceed its usual share of a limit.
func TestCacheGivesWayToAKeptDatabase(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testcluster.Start(t, 1, smallMemory).Leader().Store
		setLimit(t, s, 0, raftstore.Limit{Keep: true})
		setLimit(t, s, 1, raftstore.Limit{MaxBytes: 1 << 30})
		testutil.OK(t, tryKeys(t, s, 1, "page", keysThatFit/2))
		if stored := fillUp(t, s, 0, "login"); stored < keysThatFit {
			t.Errorf("only %d logins were stored beside %d pages", stored, database(s, 1).Keys)
		}
	})
}

func TestTLSSessionsReplaceEachOther(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testcluster.Start(t, 1, smallMemory).Leader().Store
		for round := range 40 {
			rafttest.RunConcurrently(20, func(i int) { rafttest.Add(t, s, 20*round+i) })
		}
		if rafttest.WantSession(t, s, 799); s.Len() > keysThatFit {
			t.Errorf("%d sessions are stored where %d fit", s.Len(), keysThatFit)
		}
	})
}

func TestLimitsOfTheClusterEvictFromEveryDatabase(t *testing.T) {
	for name, c := range map[string]struct {
		limit    func(*raftstore.Config)
		min, max int
	}{
		"Sessions replaces the capacity": {func(cfg *raftstore.Config) { cfg.Sessions = 600 }, 600, 600},
		"MaxBytes lets all give way":     {func(cfg *raftstore.Config) { cfg.MaxBytes = 1 << 30 }, 350, 370},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.Bubble(t, func(t *testing.T) {
				s := testcluster.Start(t, 1, smallMemory, c.limit).Leader().Store
				for round := range 40 {
					testutil.OK(t, tryKeys(t, s, 0, fmt.Sprint("bot", round, "."), 20))
				}
				if synctest.Sleep(2 * time.Second); s.Len() < c.min || s.Len() > c.max {
					t.Errorf("got %d keys, want %d to %d", s.Len(), c.min, c.max)
				}
			})
		})
	}
}

func TestOnlyCachesGiveWayOnATightDisk(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var free atomic.Int64
		free.Store(1 << 30)
		s := testcluster.Start(t, 1, func(cfg *raftstore.Config) {
			cfg.KeyMemory, cfg.DiskReserve = 1<<30, 64<<10
			rafttest.SetDiskSpace(cfg, func() (int64, int64) { return free.Load(), 1 << 20 })
		}).Leader().Store
		setLimit(t, s, 1, raftstore.Limit{MaxBytes: 1 << 30})
		testutil.OK(t, tryKeys(t, s, 1, strings.Repeat("p", 1000), 100))
		putMany(t, s, "login", 40, 10_000)
		free.Store(300 << 10)
		testutil.Eventually(t, "the disk is tight", func() bool { return s.Status().DiskLimit != 0 })

		putMany(t, s, "later", 20, 10_000)
		testutil.Eventually(t, "the cache gives way", func() bool { return database(s, 1).Keys == 0 })
		synctest.Sleep(2 * time.Second) // Unflushed data count against the reserve.
		wantCode(t, rafttest.DialRedis(t, s), "RPUSH jobs "+strings.Repeat("x", 10_000), ":1")
		if synctest.Sleep(2 * time.Second); database(s, 0).Keys != 61 {
			t.Errorf("%d of 61 keys without a limit are left", database(s, 0).Keys)
		}
	})
}

func TestSmallerDatabasesGoOnIntoTheDiskReserve(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const reserve, logins, cache = 8 << 20, 0, 1
		var free atomic.Int64
		free.Store(1 << 30)
		c := testcluster.Start(t, 3, func(cfg *raftstore.Config) {
			cfg.DiskReserve = reserve
			rafttest.SetDiskSpace(cfg, func() (int64, int64) { return free.Load(), 1 << 30 })
		})
		s := c.Followers()[0].Store
		leaveFree := func(bytes int64) {
			free.Store(bytes)
			synctest.Sleep(3 * time.Second)
		}
		testutil.OK(t, tryKeys(t, s, cache, "page", 100))
		leaveFree(reserve / 2)
		if err := tryKeys(t, s, cache, "another page", 1); err != store.ErrFull {
			t.Errorf("the cache got %v", err)
		}
		testutil.OK(t, tryKeys(t, s, logins, "alice", 1))
		if got := c.Leader().Status().DiskTrouble; !strings.Contains(got, "database 1 holds the most") {
			t.Errorf("the warning is %q", got)
		}
		leaveFree(reserve / 5)
		if err := tryKeys(t, s, logins, "bob", 1); err != store.ErrFull {
			t.Errorf("in the lower half of the reserve, a login got %v", err)
		}
	})
}

func backUp(t *testing.T, s *raftstore.Store) []byte {
	t.Helper()
	var file bytes.Buffer
	testutil.OK(t, s.Backup(rafttest.Ctx(t), &file))
	return file.Bytes()
}

// wantRefusedRestore checks that the restore of file is refused with the given reason, and changes nothing.
func wantRefusedRestore(t *testing.T, s *raftstore.Store, file []byte, reason string) {
	t.Helper()
	before := s.Len()
	_, err := s.Restore(rafttest.Ctx(t), bytes.NewReader(file), true)
	if !errors.Is(err, raftstore.ErrRefused) || !strings.Contains(err.Error(), reason) || s.Len() != before {
		t.Errorf("got %v and %d keys, want %q and %d keys", err, s.Len(), reason, before)
	}
}

func TestRestoreRespectsTheCapacity(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		n := testcluster.Start(t, 1, smallMemory).Leader()
		setLimit(t, n.Store, 2, raftstore.Limit{Keep: true}) // A kept database exceeds the capacity a little.
		stored := fillUp(t, n.Store, 0, "login") + fillUp(t, n.Store, 2, "job")
		file := backUp(t, n.Store)
		_, err := n.Restore(rafttest.Ctx(t), bytes.NewReader(file), true)
		if testutil.OK(t, err); n.Len() != stored {
			t.Errorf("got %d keys, want %d", n.Len(), stored)
		}
		n.Config.KeyMemory /= 2
		n.Restart()
		wantRefusedRestore(t, n.Store, file, "more keys than fit in memory")
	})
}

func TestRestoreRespectsTheHardLimitOfEveryMember(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3)
		leader, small := c.Leader(), c.Followers()[0]
		limitTo := func(bytes int64) {
			testhook.Tune(&small.Config).Hooks.HardMemoryLimit = keymemory.Caches + bytes
			small.Restart()
			testutil.Eventually(t, "the report arrives", func() bool {
				return testhook.Of(leader.Store).Replica.HardMemoryLimit().Bytes == keymemory.Caches+bytes
			})
		}
		testutil.OK(t, tryKeys(t, leader.Store, 0, "login", 100))
		file := backUp(t, leader.Store)
		limitTo(100 * keymemory.PerKey)
		if got := testhook.Of(leader.Store).Replica.QuorumHardLimit(); got.Node == small.Config.Name {
			t.Errorf("one member decides the quorum's limit of %d bytes", got.Bytes)
		}
		wantRefusedRestore(t, leader.Store, file, small.Config.Name+" is too low for the cluster's keys and")
		_, err := leader.FlushRecords(rafttest.Ctx(t))
		testutil.OK(t, err)
		_, err = leader.Restore(rafttest.Ctx(t), bytes.NewReader(file), false)
		testutil.OK(t, err)
		limitTo(50 * keymemory.PerKey)
		wantRefusedRestore(t, leader.Store, file, "too low for the backup's keys")
	})
}
