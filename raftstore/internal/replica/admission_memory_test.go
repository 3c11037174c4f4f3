package replica

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/data/eviction"
	"github.com/distcache/distcache/internal/data/keymemory"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/replica/memberhealth"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

func TestQuorumCapacity(t *testing.T) {
	const small, large, none = 1000, 5000, 0
	for name, tc := range map[string]struct {
		voters               []int64
		previous, used, want int64
	}{
		"one voter":                    {[]int64{small}, large, 2000, small},
		"one small of three":           {[]int64{small, large, large}, large, 0, large},
		"two small of three":           {[]int64{small, small, large}, large, 2000, small},
		"two small of four":            {[]int64{small, small, large, large}, large, 2000, small},
		"two small of five":            {[]int64{small, small, large, large, large}, large, 0, large},
		"two voters, and the keys fit": {[]int64{small, large}, large, 900, small},
		"two voters that have filled":  {[]int64{small, large}, small, 1000, small},
		"two voters, too many keys":    {[]int64{small, large}, large, 901, large},
		"two voters, at a start":       {[]int64{small, large}, none, 901, large},
	} {
		var voters []memberhealth.Smallest
		for _, bytes := range tc.voters {
			voters = append(voters, memberhealth.Smallest{Bytes: bytes})
		}
		if got := quorumCapacity(voters, memberhealth.Smallest{Bytes: tc.previous}, tc.used); got.Bytes != tc.want {
			t.Errorf("%s: got %d, want %d", name, got.Bytes, tc.want)
		}
	}
}

func TestNonvotersDoNotDecideTheCapacity(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		if got := startLeader(t, nil).voters(); len(got) != 3 {
			t.Errorf("the capacity depends on %v", got)
		}
	})
}

// modelKeys is the capacity of a modelStore in short keys. It is that of a node with 64 MiB.
const modelKeys = 73_400

// A modelStore is a keyIndex that holds only counters, and admits items by the memoryRules.
type modelStore struct {
	rules     memoryRules
	bytes     int64
	databases state.DatabaseFootprints
	groups    [wire.Databases]eviction.Sizes
}

func newModelStore() *modelStore {
	s := new(modelStore)
	s.elect()
	return s
}

// elect forgets all that a new leader would not know.
func (s *modelStore) elect() { s.rules = memoryRules{index: s} }

func (s *modelStore) DatabaseFootprints() state.DatabaseFootprints { return s.databases }
func (s *modelStore) GroupSizes(db uint8) eviction.Sizes           { return s.groups[db] }

// apply adds n copies of item. It removes them if n is negative.
func (s *modelStore) apply(item state.NewItem, n int64) {
	s.bytes += n * item.Bytes
	s.databases[item.DB].Bytes += n * item.Bytes
	s.groups[item.DB].Add(item.Group, n)
	if item.Kind == state.PageItem {
		s.databases[item.DB].PageBytes += n * item.Bytes
	}
}

// judge returns the verdict on item, while the entries in flight have reserved the given bytes.
func (s *modelStore) judge(item state.NewItem, reserved int64) verdict {
	s.rules.setUse(modelKeys*keymemory.PerKey, s.bytes, reserved)
	return s.rules.judge(state.MemoryDemand{Bytes: item.Bytes, Items: []state.NewItem{item}})
}

// store stores copies of item until one is refused, and returns their number.
func (s *modelStore) store(item state.NewItem) (n int64) {
	for s.judge(item, 0) == admitted {
		s.apply(item, 1)
		n++
	}
	return n
}

// percent returns the use of the capacity.
func (s *modelStore) percent() float64 {
	return 100 * float64(s.bytes) / (modelKeys * keymemory.PerKey)
}

func (s *modelStore) wantPercent(t *testing.T, what string, want float64) {
	t.Helper()
	if got := s.percent(); got < want-0.1 || got > want+0.1 {
		t.Errorf("%s stop at %.2f%%, want %.1f%%", what, got, want)
	}
}

// wantLocks checks that at least want copies of lock can be held at once, again and again.
func (s *modelStore) wantLocks(t *testing.T, lock state.NewItem, want int64) {
	t.Helper()
	for round := range 3 {
		got := s.store(lock)
		s.apply(lock, -got)
		if got < want {
			t.Fatalf("round %d: at %.2f%%, %d of %+v were admitted, want %d", round, s.percent(), got, lock, want)
		}
	}
}

// key returns a record of the database db. A ttl of 0 means none.
func key(db uint8, ttl time.Duration) state.NewItem {
	seconds := uint64(eviction.NoTTL)
	if ttl != 0 {
		seconds = uint64(ttl / time.Second)
	}
	return state.NewItem{DB: db, Bytes: keymemory.PerKey, Group: eviction.GroupOf(wire.TypeString, seconds)}
}

func keyIfAbsent(db uint8, ttl time.Duration) state.NewItem {
	item := key(db, ttl)
	item.IfAbsent = true
	return item
}

func keptKey(db uint8) state.NewItem {
	item := key(db, 0)
	item.IsKept = true
	return item
}

func pageOf(db uint8) state.NewItem {
	return state.NewItem{Kind: state.PageItem, DB: db, Bytes: keymemory.PerPage}
}

// fullOfBots returns a store that sessions in database 0 have filled.
func fullOfBots() *modelStore {
	s := newModelStore()
	s.apply(key(0, 24*time.Hour), modelKeys)
	return s
}

func TestLimitsOfNewItems(t *testing.T) {
	for name, tc := range map[string]struct {
		item state.NewItem
		want float64
	}{
		"the largest database's keys":      {key(0, time.Minute), 100},
		"its sessions that are added":      {keyIfAbsent(0, 24*time.Hour), 100},
		"its kept keys":                    {keptKey(0), 100},
		"TLS sessions":                     {state.NewItem{Kind: state.SessionItem, DB: 1, Bytes: 200}, 100},
		"another database's keys":          {key(1, time.Minute), 102.94},
		"another database's added keys":    {keyIfAbsent(1, time.Hour), 102.94},
		"another database's kept keys":     {keptKey(1), 105},
		"the largest database's pages":     {pageOf(0), 105},
		"its rate limits":                  {keyIfAbsent(0, time.Minute), 105},
		"its pieces of large transactions": {state.NewItem{Kind: state.TemporaryItem, Bytes: 200}, 105},
	} {
		s := fullOfBots()
		s.store(tc.item)
		s.wantPercent(t, name, tc.want)
	}
}

func TestWhateverFillsTheMemoryIsRefusedFirst(t *testing.T) {
	for name, item := range map[string]state.NewItem{
		"kept keys": keptKey(1), "pages": pageOf(1), "short-lived keys": keyIfAbsent(1, maxShortTTL),
	} {
		s := newModelStore()
		s.apply(item, modelKeys*keymemory.PerKey*99/100/item.Bytes)
		s.store(item)
		s.wantPercent(t, name, 100)
	}
}

func TestSmallerDatabasesGetFurther(t *testing.T) {
	s := newModelStore()
	s.apply(key(0, time.Hour), modelKeys*60/100)
	s.apply(key(1, time.Hour), modelKeys*40/100)
	s.store(key(1, time.Hour))
	s.wantPercent(t, "the second flood's keys", 101.6)
	s.store(key(2, time.Hour))
	s.wantPercent(t, "the logins", 102.9)
}

func TestLocksGetTheLastMargin(t *testing.T) {
	s := fullOfBots()
	s.store(keyIfAbsent(0, time.Minute)) // rate limits
	for _, ttl := range []time.Duration{30 * time.Second, 10 * time.Minute, 0} {
		s.wantLocks(t, keyIfAbsent(0, ttl), 70)
	}
	if got := s.store(key(0, 30*time.Second)); got != 0 {
		t.Errorf("%d keys with a rare TTL were admitted, although they are no locks", got)
	}
	s.store(keyIfAbsent(0, time.Hour))
	s.wantPercent(t, "keys that pile up", 105.1)
}

func TestWorkersCannotExceedTheLastMargin(t *testing.T) {
	s := fullOfBots()
	s.rules.setUse(modelKeys*keymemory.PerKey, s.bytes, 0)
	margin := s.rules.share(keymemory.MaxPercent) - s.bytes
	if s.rules.judge(state.MemoryDemand{Bytes: margin}) != admitted {
		t.Error("a worker is refused within the margin")
	}
	if s.rules.judge(state.MemoryDemand{Bytes: margin + 1}) != refused {
		t.Error("a worker is admitted beyond the margin")
	}
}

// allGroups returns one key for each of the groups from first on, in each database from firstDB on.
func allGroups(firstDB uint8, first eviction.Group) (keys []state.NewItem) {
	for db := firstDB; db < wire.Databases; db++ {
		for g := first; g < eviction.Groups; g++ {
			keys = append(keys, state.NewItem{DB: db, Bytes: keymemory.PerKey, IfAbsent: true, Group: g})
		}
	}
	return keys
}

func TestRandomTTLsCannotUseUpTheLastMargin(t *testing.T) {
	floods := map[string]func(*modelStore, []state.NewItem){
		"one after the other": func(s *modelStore, keys []state.NewItem) {
			for _, item := range keys {
				s.store(item)
			}
		},
		"at random": func(s *modelStore, keys []state.NewItem) {
			random := rand.New(rand.NewPCG(1, 2))
			for range 2 * len(keys) {
				if item := keys[random.IntN(len(keys))]; s.judge(item, 0) == admitted {
					s.apply(item, 1)
				}
			}
		},
	}
	for name, flood := range floods {
		t.Run(name+" in the other databases", func(t *testing.T) {
			s := fullOfBots()
			s.store(keptKey(1))
			flood(s, allGroups(1, firstShortGroup))
			for _, ttl := range []time.Duration{30 * time.Second, 10 * time.Minute, 0} {
				s.wantLocks(t, keyIfAbsent(0, ttl), 20)
			}
			if s.percent() > 109.8 {
				t.Errorf("the flood leaves workers no room at %.2f%%", s.percent())
			}
		})
		t.Run(name+" with long TTLs in all databases, and a failover", func(t *testing.T) {
			s := fullOfBots()
			s.store(keptKey(1))
			for _, locks := range []int64{20, 5} {
				flood(s, allGroups(0, lastShortGroup+1))
				s.wantLocks(t, keyIfAbsent(0, 30*time.Second), locks)
				s.wantLocks(t, keyIfAbsent(0, 0), locks)
				s.elect()
			}
		})
		t.Run(name+" in one database", func(t *testing.T) {
			s := fullOfBots()
			flood(s, allGroups(wire.Databases-1, lastShortGroup+1))
			if got := s.store(keptKey(1)); got < modelKeys/100 {
				t.Errorf("a kept queue has room for %d jobs", got)
			}
		})
	}
}

func TestReleasedLocksReturnThePool(t *testing.T) {
	s := fullOfBots()
	s.store(keptKey(1))
	held := make(map[state.NewItem]int64)
	for db := range uint8(wire.Databases) {
		lock := keyIfAbsent(db, time.Minute)
		held[lock] = s.store(lock)
	}
	for lock, n := range held {
		s.apply(lock, -n)
	}
	for range wire.Databases { // The other databases stay idle.
		s.judge(keyIfAbsent(0, time.Minute), 0)
	}
	s.wantLocks(t, keyIfAbsent(0, time.Minute), 70)
}

func TestOldKeysDoNotCountWhenMemoryFillsAgain(t *testing.T) {
	s := fullOfBots()
	s.store(keptKey(1))
	for _, item := range allGroups(wire.Databases-2, lastShortGroup+1) {
		s.store(item)
	}
	s.apply(key(0, 24*time.Hour), -modelKeys/10)
	s.store(keptKey(1))
	s.wantLocks(t, keyIfAbsent(0, time.Minute), 70)
}

func TestLocksInFlightCount(t *testing.T) {
	s := fullOfBots()
	s.store(keptKey(1))
	lock := keyIfAbsent(0, time.Minute)
	var inFlight int64
	for s.judge(lock, inFlight*lock.Bytes) == admitted {
		inFlight++
	}
	if got := s.judge(lock, inFlight*lock.Bytes); got != undecided || inFlight > modelKeys/500 {
		t.Errorf("after %d locks in flight, the verdict is %d", inFlight, got)
	}
	s.apply(lock, inFlight)
	if got := s.judge(lock, lock.Bytes); got != refused {
		t.Errorf("once they are applied, the verdict is %d", got)
	}
}
