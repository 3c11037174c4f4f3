package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	redisconn "github.com/distcache/distcache/internal/test/workload"
)

// scanMatches is the number of keys that match the pattern of a scanBench.
const scanMatches = 20

// A scanBench measures how long one client takes to delete a few keys by pattern. Like django-redis, it loops over SCAN
// with COUNT 10. The servers are those of a pagesBench.
type scanBench struct {
	pagesBench
	keys uint64
}

func scanFlags(set *config.Set) func(*lab) {
	b, roundTrip := scanBench{keys: 100_000}, 500*time.Microsecond
	b.proxyCounts = []int{1}
	set.Count(&b.keys, maxSessions, "keys", "number of keys that do not match")
	delayFlag(set, &roundTrip)
	return func(l *lab) {
		b.lab = l
		b.delay = l.calibrateDelay(roundTrip)
		b.table = l.newTable(fmt.Sprintf("Deleting %d of %d keys with SCAN and DEL: one client, %v between hosts",
			scanMatches, b.keys, roundTrip))
		sites := b.startSites()
		for _, s := range sites {
			b.store(s, "page:", int(b.keys))
		}
		alternate(l, sites, b.measure)
	}
}

// store creates count keys whose names start with prefix.
func (b scanBench) store(s site, prefix string, count int) {
	for first := 0; first < count; first += fillBatch {
		words := []string{"MSET"}
		for i := first; i < min(count, first+fillBatch); i++ {
			words = append(words, fmt.Sprintf("%s%032x", prefix, i), "x")
		}
		b.check(s.conn.pipeline(words))
	}
}

// measure adds one round for s to the table.
func (b scanBench) measure(s site) {
	b.store(s, "menu:", scanMatches)
	conn := redisconn.NewConn(s.conn.conn, requestTimeout)
	before, err := readCPU(nil, nil)
	b.check(err)
	began, steps := time.Now(), 0
	deletion := []string{"DEL"}
	for cursor := "0"; steps == 0 || cursor != "0"; steps++ {
		reply, err := conn.Do("SCAN", cursor, "MATCH", "menu:*", "COUNT", "10")
		b.check(err)
		// The reply has the form "[CURSOR [KEY ...]]".
		words := strings.FieldsFunc(reply, func(r rune) bool { return strings.ContainsRune("[ ]", r) })
		cursor = words[0]
		deletion = append(deletion, words[1:]...)
	}
	b.check(s.conn.update(fmt.Sprint(":", scanMatches), deletion...))
	b.table.add(s.name, "seconds", time.Since(began).Seconds())
	b.table.add(s.name, "steps", float64(steps))
	after, err := readCPU(nil, nil)
	b.check(err)
	b.table.addWithheld(s.name, "deletion", after.since(before).machine.withheld())
}
