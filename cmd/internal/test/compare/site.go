package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"sync"
	"time"
)

// These timeouts only guard against hangs. A run takes seconds, or minutes on a badly overloaded machine.
const (
	replyTimeout = time.Minute
	runTimeout   = 20 * time.Minute
)

// A site sends the requests of a scenario to a cluster, and counts the outcomes. Each of its steps sends a fixed number
// of requests, so a slow machine does the same work as a fast one.
//
// The steps return no errors. A request that fails is an outcome. Anything else aborts the run by canceling ctx, after
// which all requests fail at once.
type site struct {
	*cluster
	ctx   context.Context
	short bool // short ends the run as soon as the earlyOutcomes are known.

	mu     sync.Mutex // mu guards the fields below.
	result result
	// succeeded and refused count the writing operations since meterLog was last called.
	succeeded, refused int
}

// runSite runs s once, on a new cluster of the programs in bin, with its files below tempDir.
func runSite(ctx context.Context, s scenario, short bool, bin, tempDir string) (result, error) {
	dir, err := os.MkdirTemp(tempDir, "")
	if err != nil {
		return result{}, err
	}
	defer os.RemoveAll(dir)
	ctx, cancel := context.WithTimeoutCause(ctx, runTimeout, fmt.Errorf("the run took more than %v", runTimeout))
	defer cancel()
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	site := &site{
		cluster: &cluster{scenario: s, bin: bin, abort: abort},
		ctx:     ctx,
		short:   short,
		result:  result{values: map[*outcome]float64{errorCount: 0}},
	}
	err = site.start(ctx, dir)
	if err == nil {
		site.add(leaderChanges, site.growthOf("distcache_raft_leader_changes_total", site.play))
	}
	if short {
		maps.DeleteFunc(site.result.values, func(o *outcome, _ float64) bool { return o.needsFullRun() })
	}
	err = cmp.Or(context.Cause(ctx), err)
	return site.result, errors.Join(err, site.stop())
}

// play sends the site's requests. Some users log in and then stay idle while the store fills up, and others log in when
// it is full. All of them should still be logged in at the end.
func (s *site) play() {
	var logins, held, sessions, results, active []string
	s.meterLog(loginLogBytes, func() { logins = s.logIn("early", s.earlyLogins()) })
	if s.has(locks) {
		held = s.takeLocks("early")
	}
	if s.has(tlsSessions) {
		sessions = s.addSessions("early")
	}
	var jobs *jobQueue
	if s.has(queue) {
		jobs = s.enqueueBacklog()
	}
	if s.is(disk, "tight") || s.is(disk, "full") {
		s.check(s.fillDisks(s.ctx, freeBytes))
	}
	s.visit(logins)
	if s.has(limiter) {
		s.limitRate()
	}
	if s.has(queue) {
		jobs.work()
	}
	if s.short {
		return
	}

	if s.has(finished) {
		results = s.storeResults()
	}
	if s.hasActiveUsers() {
		active = s.logIn("active", activeUsers)
	}
	var pages map[string]bool
	if s.has(cache) {
		pages = s.browse(active)
	}
	if s.is(disk, "outgrown") {
		s.outgrowDisk()
	}
	if s.has(bots) {
		s.flood(active)
	}
	if s.has(tlsSessions) {
		sessions = append(sessions, s.addSessions("late")...)
	}
	logins = append(logins, s.logIn("late", loginsPerWave)...)
	if s.has(locks) {
		held = append(held, s.takeLocks("late")...)
		s.releaseLocks(held)
	}

	s.countMissing(loginsLost, loginDB, logins)
	s.countMissing(activeLost, loginDB, active)
	s.countMissing(resultsLost, queueDB, results)
	if s.has(tlsSessions) {
		s.resumeSessions(sessions)
	}
	if s.has(tags) {
		s.countStale(pages)
	}
	if s.has(queue) {
		jobs.audit()
	}
}

// check aborts the run if err is not nil.
func (s *site) check(err error) {
	if err != nil {
		s.abort(err)
	}
}

// add adds n to the outcome o. Adding 0 records that o has been measured.
func (s *site) add(o *outcome, n float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.result.values[o] += n
}

func (s *site) countError(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.result.values[errorCount]++
	s.result.firstError = cmp.Or(s.result.firstError, err)
}

// countWrite counts a writing operation that has ended with err. A lack of space counts towards the outcome refusals.
func (s *site) countWrite(refusals *outcome, err error) {
	if err != nil && !isRefusal(err) {
		s.countError(err)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.succeeded++
		return
	}
	s.refused++
	s.result.values[refusals]++
}

// countMissing adds to o the number of keys that no longer exist.
func (s *site) countMissing(o *outcome, db int, keys []string) {
	if len(keys) > 0 {
		s.add(o, float64(len(keys)-s.connect(db, 0).countExisting(keys)))
	}
}

// growthOf runs step, and returns by how much the named metric has grown meanwhile.
func (s *site) growthOf(metric string, step func()) float64 {
	before, err := s.metric(s.ctx, metric)
	s.check(err)
	step()
	after, err := s.metric(s.ctx, metric)
	s.check(err)
	return after - before
}

// meterLog runs step, and sets o to the bytes of Raft log per writing operation. It leaves o unmeasured if a write was
// refused, because a build that refuses its large writes would seem to be the more economical one.
func (s *site) meterLog(o *outcome, step func()) {
	s.succeeded, s.refused = 0, 0
	written := s.growthOf("distcache_log_written_bytes_total", step)
	if s.succeeded > 0 && s.refused == 0 {
		s.add(o, written/float64(s.succeeded))
	}
}

// text returns size random letters, which depend only on the scenario.
func (s *site) text(size int) string {
	random := s.random("text")
	letters := make([]byte, size)
	for i := range letters {
		letters[i] = 'a' + byte(random.IntN(26))
	}
	return string(letters)
}

// filler returns the value of a cached page, a job's result or a bot's login. About maxKeys of them reach either limit.
func (s *site) filler() string {
	if s.is(limit, "bytes") {
		return s.text(maxBytes / maxKeys)
	}
	return s.text(300)
}
