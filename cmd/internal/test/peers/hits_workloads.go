package main

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	cacheKeys    = 180_000 // cacheKeys is the number of keys from which a cache workload draws.
	readsPerStep = 50      // readsPerStep is the number of cache keys that one request reads.
	day          = 24 * time.Hour
)

// A cacheWorkload describes an application that reads keys from a full cache, and stores each key that it misses.
type cacheWorkload struct {
	name, about string
	reads       int
	alpha       float64 // alpha is the exponent of the Zipf distribution of the keys' popularity.
	ttls        []ttlShare
	// renewEvery, if not 0, is the number of reads after which the application abandons its keys for new keys.
	renewEvery int
	// visitors adds logins that are read and rewritten, and locks.
	visitors bool
	// idleLogins is the number of logins that are stored at the start, and not read until the end.
	idleLogins int
}

// A ttlShare is the percentage of the keys that have one TTL. A TTL of 0 means that the keys do not expire.
type ttlShare struct {
	ttl     time.Duration
	percent float64
}

var cacheWorkloads = []cacheWorkload{
	{name: "logins", about: "Logins and locks beside a cache without TTL", reads: 90_000, alpha: 1,
		ttls: []ttlShare{{0, 100}}, visitors: true},
	{name: "idle", about: "Idle logins beside a cache with a shorter TTL", reads: 50_000, alpha: 1,
		ttls: []ttlShare{{30 * time.Minute, 100}}, idleLogins: cacheCapacity * 3 / 10},
	{name: "twitter52", about: "The parameters of Twitter's cluster 52", reads: 200_000, alpha: 1.21,
		ttls: []ttlShare{{day, 65}, {14 * day, 27}, {12 * time.Hour, 8}}},
	{name: "twitter27", about: "The parameters of Twitter's cluster 27", reads: 90_000, alpha: 1.065,
		ttls: []ttlShare{{92 * day, 28}, {day, 25}, {time.Hour, 20}, {4 * time.Hour, 18}, {6 * time.Hour, 6},
			{12 * time.Hour, 3}}},
	{name: "zipf", about: "Zipf 1.0 with one TTL", reads: 90_000, alpha: 1, ttls: []ttlShare{{day, 100}}},
	{name: "dead", about: "Dead keys with rare, long TTLs", reads: 90_000, alpha: 0.9, renewEvery: 30_000,
		ttls: []ttlShare{{time.Hour, 88}, {day, 3}, {7 * day, 3}, {30 * day, 3}, {0, 3}}},
}

// These name the rows of a cache workload's table.
const (
	hitsFigure   = "hit ratio, %"
	loginsFigure = "logins lost, %"
	locksFigure  = "locks lost, %"
)

// A cacheKey is a key of a cache workload.
type cacheKey struct {
	name   string
	ttl    time.Duration
	figure string // figure is the row in which the reads of the key count.
}

// A cacheStep reads keys. It then stores the cache entries that were missing, and the keys in writes.
type cacheStep struct{ reads, writes []cacheKey }

// steps returns the requests of w, which depend only on seed.
func (w cacheWorkload) steps(seed uint64) []cacheStep {
	random := rand.New(rand.NewPCG(seed, 0))
	// rand.Zipf needs an exponent above 1, so invert the cumulative distribution instead.
	cumulative, total := make([]float64, cacheKeys), 0.0
	for rank := range cumulative {
		total += math.Pow(float64(rank+1), -w.alpha)
		cumulative[rank] = total
	}
	steps := make([]cacheStep, w.reads/readsPerStep)
	for i := range w.reads {
		rank, _ := slices.BinarySearch(cumulative, total*random.Float64())
		step, generation := &steps[i/readsPerStep], 0
		if w.renewEvery > 0 {
			generation = i / w.renewEvery
		}
		step.reads = append(step.reads, cacheKey{fmt.Sprintf("k%d.%06d", generation, rank), w.ttlOf(rank), hitsFigure})
	}
	if w.visitors {
		addVisitors(steps, random)
	}
	for i := range w.idleLogins {
		storeAndRead(&steps[0], &steps[len(steps)-1], cacheKey{fmt.Sprint("idle", i), 2 * time.Hour, loginsFigure})
	}
	return steps
}

// ttlOf returns the TTL of the key with the given rank of popularity. The multiples of the golden ratio spread each TTL
// evenly over the ranks.
func (w cacheWorkload) ttlOf(rank int) time.Duration {
	i, position := 0, 100*math.Mod(float64(rank)*math.Phi, 1)
	for ; position >= w.ttls[i].percent; i++ {
		position -= w.ttls[i].percent
	}
	return w.ttls[i].ttl
}

// addVisitors adds a login with PHP's default TTL to every third step. After each page, nine of ten visitors return,
// with a log-normal pause whose median is 20 steps. It also adds locks, each of which is held for 20 steps.
func addVisitors(steps []cacheStep, random *rand.Rand) {
	for first := 0; first < len(steps); first += 3 {
		login := cacheKey{fmt.Sprint("s", first), 24 * time.Minute, loginsFigure}
		for i := first; i < len(steps); i += 1 + int(20*math.Exp(1.2*random.NormFloat64())) {
			steps[i].writes = append(steps[i].writes, login)
			if i > first {
				steps[i].reads = append(steps[i].reads, login)
			}
			if random.IntN(10) == 0 {
				break
			}
		}
	}
	for i := 20; i < len(steps); i += 20 {
		storeAndRead(&steps[i-20], &steps[i], cacheKey{fmt.Sprint("lock", i), 30 * time.Second, locksFigure})
	}
}

// storeAndRead makes the step writer store key, and the step reader read it.
func storeAndRead(writer, reader *cacheStep, key cacheKey) {
	writer.writes, reader.reads = append(writer.writes, key), append(reader.reads, key)
}
