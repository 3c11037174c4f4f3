package replica

import (
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// Throttling writes so that followers catch up
//
// A follower that was down, or has just joined, receives missing entries about as fast as the leader writes new
// entries, because both use the same network and disks. Under full load it could stay behind forever. The leader
// therefore applies backpressure:
//
//  1. New writes are limited to a third of the rate at which the slowest lagging follower receives bytes. A limit of
//     one half would cost clients as many writes, spread over a longer time.
//  2. The batcher enforces the limit by pausing between entries, but never while an operation has been queued for long.
//  3. A follower that does not gain on the leader despite the limit is too slow, and is ignored.

const (
	// A follower counts as lagging when it lacks a log entry that is older than laggingAfter. It stops lagging once it
	// has all entries older than caughtUpAfter. A healthy follower needs far less time to store an entry. caughtUpAfter
	// is short enough for the follower to pass a readiness check, which waits for two seconds.
	laggingAfter  = 2 * time.Second
	caughtUpAfter = time.Second
	// progressCheckInterval is how often the leader checks that a lagging follower is catching up. If the follower's
	// lag has not shrunk, the leader stops throttling writes for it.
	progressCheckInterval = 10 * time.Second
	// writeRateDivisor sets the limit on new writes while a follower lags. The limit is the rate at which that follower
	// receives bytes, divided by writeRateDivisor.
	writeRateDivisor = 3
)

// A catchUpThrottle tracks the leader's lagging followers, and computes the write rate limit that lets them catch up.
// The zero value is ready to use.
type catchUpThrottle struct {
	// samples holds the members' recent log positions, oldest first. It goes back as far as laggingAfter.
	samples []replicationSample
	lagging map[serverid.ID]*laggingMember
}

// A replicationSample records the positions of all members' Raft logs at one time.
type replicationSample struct {
	when      time.Time
	lastIndex uint64 // the index of the leader's last entry
	// acked holds each follower's replication progress at the time of the sample.
	acked map[serverid.ID]raftnode.Acked
}

// A laggingMember tracks a follower that is behind the leader.
type laggingMember struct {
	since      time.Time
	checkedAt  time.Time // when the follower's progress was last checked
	lag        uint64    // lag is how many entries the follower was behind the leader at the last check.
	notGaining bool      // notGaining is set if the last check found that the follower's lag had not shrunk.
}

// sampleReplication returns the current log positions of the leader and its followers.
func (l leaderLoop) sampleReplication() replicationSample {
	return replicationSample{time.Now(), l.Raft.LastIndex(), l.Raft.Acknowledged()}
}

// observe records a new sample of the members' Raft log positions. It returns the write rate limit, in bytes per
// second, that lets all lagging followers catch up, or 0 for no limit.
func (t *catchUpThrottle) observe(now replicationSample) (rateLimit int64) {
	t.samples = append(t.samples, now)
	for len(t.samples) > 1 && now.when.Sub(t.samples[1].when) >= laggingAfter {
		t.samples = t.samples[1:]
	}
	before := t.samples[0]
	took := now.when.Sub(before.when)
	if took < laggingAfter {
		return 0
	}
	lately := before.lastIndex
	for _, p := range t.samples {
		if now.when.Sub(p.when) >= caughtUpAfter {
			lately = p.lastIndex
		}
	}
	for id, has := range now.acked {
		had, known := before.acked[id]
		got := has.Bytes - had.Bytes
		isReceiving := known && got != 0
		hasCaughtUp := has.Index >= lately
		hasFallenBehind := t.lagging[id] != nil || has.Index < before.lastIndex
		if !isReceiving || hasCaughtUp || !hasFallenBehind {
			delete(t.lagging, id)
			continue
		}
		if t.shouldThrottleFor(id, now.when, now.lastIndex-has.Index) {
			if part := max(1, int64(float64(got)/took.Seconds()/writeRateDivisor)); rateLimit == 0 || part < rateLimit {
				rateLimit = part
			}
		}
	}
	return rateLimit
}

// shouldThrottleFor reports whether the leader should slow down new writes so that the follower id can catch up. The
// parameter lacks is how many log entries the follower is behind. Throttling starts only after the follower has lagged
// long enough to measure how fast it receives entries. It stops if the lag is not shrinking.
func (t *catchUpThrottle) shouldThrottleFor(id serverid.ID, now time.Time, lacks uint64) bool {
	m := t.lagging[id]
	if m == nil {
		if t.lagging == nil {
			t.lagging = make(map[serverid.ID]*laggingMember)
		}
		m = &laggingMember{since: now, checkedAt: now, lag: lacks}
		t.lagging[id] = m
	}
	if now.Sub(m.checkedAt) >= progressCheckInterval {
		m.notGaining = lacks >= m.lag
		m.lag = lacks
		m.checkedAt = now
	}
	return !m.notGaining && now.Sub(m.since) >= laggingAfter
}
