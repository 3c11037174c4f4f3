package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	loginInterval = 20 * time.Millisecond
	loginBytes    = 1024
)

// A loginLoad is a Sentinel client that stores a new login every loginInterval, one at a time.
type loginLoad struct {
	*lab
	client        *redis.Client
	waitsForDisks bool
	cancel        context.CancelFunc
	running       sync.WaitGroup

	mu           sync.Mutex // mu guards acknowledged until stop returns.
	acknowledged []login
}

// A login is a write that the server has acknowledged.
type login struct {
	key            string
	sent, received time.Time
}

// startLogins starts a load with go-redis's Sentinel client, which follows the event +switch-master. The client retries
// nothing, so that its backoff does not add to the pause.
func (s *sentinelSite) startLogins(waitsForDisks bool) *loginLoad {
	client := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName:    masterName,
		SentinelAddrs: s.sentinels,
		Dialer:        s.clientHost.dial,
		ReadTimeout:   failoverTimeout,
		MaxRetries:    -1,
		DialerRetries: 1,
		// After PoolSize failed dials, go-redis dials only once per second, which would lengthen the longer pauses.
		PoolSize: 10000,
	})
	s.cleanup(func() { client.Close() })
	ctx, cancel := context.WithCancel(s.ctx)
	q := &loginLoad{lab: s.lab, client: client, waitsForDisks: waitsForDisks, cancel: cancel}
	q.running.Go(func() { q.run(ctx) })
	s.cleanup(q.stop)
	return q
}

func (q *loginLoad) run(ctx context.Context) {
	tick := time.NewTicker(loginInterval)
	defer tick.Stop()
	for user := 0; ctx.Err() == nil; user++ {
		<-tick.C
		key, sent := fmt.Sprint("login:", user), time.Now()
		if err := q.store(ctx, key); err != nil {
			continue
		}
		q.mu.Lock()
		q.acknowledged = append(q.acknowledged, login{key, sent, time.Now()})
		q.mu.Unlock()
	}
}

// store writes one login. It reserves a connection, because WAITAOF covers only the writes of its own connection. The
// comment of waitAOF explains why that command is repeated.
func (q *loginLoad) store(ctx context.Context, key string) error {
	conn := q.client.Conn()
	defer conn.Close()
	err := conn.Set(ctx, key, make([]byte, loginBytes), sessionTimeout).Err()
	if err != nil || !q.waitsForDisks {
		return err
	}
	for began := time.Now(); time.Since(began) < failoverTimeout; {
		// Unlike Do, the method WaitAOF would extend the read timeout by ten seconds.
		disks, err := conn.Do(ctx, "WAITAOF", 1, 1, 20).Int64Slice()
		if err != nil || slices.Min(disks) > 0 {
			return err
		}
	}
	return errNotDurable
}

// awaitSuccess waits until a login that is sent from now on has been acknowledged.
func (q *loginLoad) awaitSuccess() {
	now := time.Now()
	q.until(func() error {
		q.mu.Lock()
		defer q.mu.Unlock()
		if !slices.ContainsFunc(q.acknowledged, func(a login) bool { return a.sent.After(now) }) {
			return errors.New("the Sentinel client cannot store a login")
		}
		return nil
	})
}

func (q *loginLoad) stop() {
	q.cancel()
	q.running.Wait()
}

// countLost returns how many acknowledged logins the master lacks. The load must have stopped.
func (q *loginLoad) countLost() int {
	var keys []string
	for _, a := range q.acknowledged {
		keys = append(keys, a.key)
	}
	var found int64
	q.until(func() (err error) {
		found, err = q.client.Exists(q.ctx, keys...).Result()
		return err
	})
	return len(keys) - int(found)
}

// longestPause returns the longest time between two consecutive acknowledgments, of which the second came after since.
func longestPause(logins []login, since time.Time) (longest time.Duration) {
	for i := 1; i < len(logins); i++ {
		if logins[i].received.After(since) {
			longest = max(longest, logins[i].received.Sub(logins[i-1].received))
		}
	}
	return longest
}
