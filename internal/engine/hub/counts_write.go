package hub

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file copies this server's counts to the store. One goroutine writes all scopes.
//
//  1. One commit renews all scopes, so an idle server writes no more Raft log entries for many scopes than for one.
//     Tests: TestOneCommitRenewsManyScopes, TestIdleApplicationsShareTheirLogEntries.
//  2. A change is written with only the scopes that have changed. A scope with large counts is written less often,
//     without delaying the others. Test: TestNeighborsDelayNoChangeOfTheCounts.
//  3. All scopes share the server's limit on the size of its counts. If they exceed it, the largest scopes give way.
//     Tests: TestLargestScopesGiveWay, TestLargeCountsLeaveRoomForOtherApplications.
//  4. A scope that the store refuses does not keep the others from being written. Test: TestRefusedScopeStopsNoOther.

const (
	renewInterval = 3 * time.Second // how often a server writes counts that have not changed
	// pruneInterval is how often a server renews the directories and removes the servers whose counts have expired.
	pruneInterval = directoryTTL / 3
	// writeInterval is the shortest time between two writes of a server's counts. The time is longer for large counts,
	// so that a server writes changes at no more than about writeRate bytes per second.
	writeInterval = 50 * time.Millisecond
	writeRate     = 512 << 10
	// maxScopesPerCommit limits the size of one transaction.
	maxScopesPerCommit = 256
)

// wakeWriter makes the goroutine that writes this server's counts look for work, and starts it if necessary. The caller
// holds c.mu.
func (c *Counts) wakeWriter() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
	if c.stopped == nil && c.ctx.Err() == nil {
		c.stopped = make(chan struct{})
		c.done.Go(c.keepWriting)
	}
}

// renewAfter makes the next renewal of all scopes due after delay.
func (c *Counts) renewAfter(delay time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.renewAt = time.Now().Add(delay)
	if c.stopped != nil {
		c.wakeWriter()
	}
}

// keepWriting copies this server's counts to the store until it has no subscribers.
func (c *Counts) keepWriting() {
	pruned := time.Now()
	for {
		began := time.Now()
		if due, isRenewal := c.takeDue(began); len(due) > 0 {
			prune := isRenewal && began.Sub(pruned) >= pruneInterval
			if !c.writeScopes(due, prune) {
				c.renewAfter(retryInterval)
			} else if prune {
				pruned = began
			}
			wait.For(c.ctx, writeInterval-time.Since(began))
		}
		next, ok := c.nextWrite()
		if !ok {
			return
		}
		timer := time.NewTimer(time.Until(next))
		select {
		case <-c.changed:
		case <-timer.C:
		case <-c.ctx.Done():
		}
		timer.Stop()
	}
}

// dueAt returns the time at which s must be written next, given the time of the next renewal. ok is false if s has
// nothing to write. The caller holds Counts.mu.
func (s *scope) dueAt(renewal time.Time) (at time.Time, ok bool) {
	switch {
	case s.isDirty && s.size == 0:
		return time.Time{}, true
	case s.isDirty && s.pausedUntil.Before(renewal):
		return s.pausedUntil, true
	}
	return renewal, s.size > 0
}

// takeDue returns the scopes that must be written at the time now, and clears their flag isDirty. isRenewal is true if
// that omits no scope with subscribers.
func (c *Counts) takeDue(now time.Time) (due []*scope, isRenewal bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	isRenewal = true
	for _, s := range c.scopes {
		at, ok := s.dueAt(c.renewAt)
		if !ok {
			continue
		}
		if at.After(now) {
			isRenewal = false
			continue
		}
		if s.isDirty {
			s.isDirty, s.changedAt = false, now
		}
		due = append(due, s)
	}
	if isRenewal {
		c.renewAt = now.Add(renewInterval)
	}
	return due, isRenewal
}

// nextWrite returns the time at which the next scope must be written. If ok is false, the goroutine that writes this
// server's counts must exit, and nextWrite has noted that it has.
func (c *Counts) nextWrite() (next time.Time, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next = c.renewAt
	for _, s := range c.scopes {
		at, hasWork := s.dueAt(c.renewAt)
		ok = ok || hasWork
		if hasWork && at.Before(next) {
			next = at
		}
	}
	if ok && c.ctx.Err() == nil {
		return next, true
	}
	close(c.stopped)
	c.stopped = nil
	return next, false
}

// Settle waits until the removal of this server's last subscriber has been written to the store, or ctx is done. A
// server calls it after it has closed its connections, so that the other servers stop counting its subscribers at once.
func (c *Counts) Settle(ctx context.Context) {
	c.mu.Lock()
	stopped := c.stopped
	c.mu.Unlock()
	if stopped == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	select {
	case <-stopped:
	case <-ctx.Done():
	}
}

// writeScopes is like write for any number of scopes, and logs failures. It reports whether the store has answered. If
// the store refuses several scopes, writeScopes finds the culprits by bisection, and writes the others.
func (c *Counts) writeScopes(scopes []*scope, prune bool) (answered bool) {
	if len(scopes) <= maxScopesPerCommit {
		err := c.write(scopes, prune)
		if err == nil || c.ctx.Err() != nil {
			return true
		}
		isRefused := errors.Is(err, wire.IDRange) || errors.Is(err, store.ErrFull) || errors.Is(err, wire.Denied)
		if !isRefused || len(scopes) == 1 {
			c.cfg.Log.Warn("cannot store the number of subscribers", "error", err)
			return isRefused
		}
	}
	half := len(scopes) / 2
	return c.writeScopes(scopes[:half], prune) && c.writeScopes(scopes[half:], prune)
}

// A listing is the content of a scope's directory, without this server.
type listing struct {
	scope *scope
	ids   []string
}

// write stores this server's counts of scopes in one commit, and deletes those without subscribers. It adds the server
// to their directories if necessary. If prune is true, it renews the directories in any case.
func (c *Counts) write(scopes []*scope, prune bool) error {
	ctx, cancel := context.WithTimeout(c.ctx, c.cfg.Timeout)
	defer cancel()
	var names []store.Name
	for _, s := range scopes {
		names = append(names, s.directory, s.nameOf(c.id))
	}
	return c.cfg.Engine.Do(ctx, &keyspace.Txn{Names: names, Writes: true, Run: func(tx *keyspace.Tx) error {
		directories := make([]*wire.Record, len(scopes))
		for i, s := range scopes {
			var err error
			if directories[i], err = tx.Get(s.directory); err != nil {
				return err
			}
			// Make the write conditional, so that a delayed earlier write cannot overwrite it.
			if _, err := tx.Look(s.nameOf(c.id)); err != nil {
				return err
			}
		}
		var outdated []listing
		for i, counts := range c.encodeScopes(scopes, directories) {
			if err := tx.Put(scopes[i].nameOf(c.id), counts); err != nil {
				return err
			}
			ids := parseDirectory(directories[i])
			if counts != nil && (prune || !slices.Contains(ids, c.id) || directories[i].Timeout < countsTTL) {
				outdated = append(outdated, listing{scopes[i], c.withoutSelf(ids)})
			}
		}
		return c.enlist(tx, outdated)
	}})
}

// encodeScopes returns the record of this server's counts for each of scopes, or nil for a scope without subscribers.
// directories holds the scopes' directories. encodeScopes also pauses each scope in proportion to its size, so that the
// scopes that keep changing share writeRate.
func (c *Counts) encodeScopes(scopes []*scope, directories []*wire.Record) []*wire.Record {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, s := range scopes {
		s.servers = len(parseDirectory(directories[i]))
	}
	servers, changing := 1, 0
	var sizes []int
	for _, s := range c.scopes {
		if s.size > 0 {
			servers = max(servers, s.servers)
			sizes = append(sizes, s.size)
		}
		if time.Since(s.changedAt) < renewInterval {
			changing++
		}
	}
	room := fairShare(sizes, min(maxServerBytes, maxTotalBytes/servers))
	records := make([]*wire.Record, len(scopes))
	for i, s := range scopes {
		if value := s.encode(room); len(value) > 0 {
			records[i] = &wire.Record{Value: value, Timeout: countsTTL}
			s.pausedUntil = time.Now().Add(time.Duration(len(value)*max(changing, 1)) * time.Second / writeRate)
		}
	}
	return records
}

// fairShare returns the largest limit under which sizes add up to at most total, if each is cut to that limit. This is
// max-min fairness. fairShare sorts sizes.
func fairShare(sizes []int, total int) int {
	slices.Sort(sizes)
	left := total
	for i, size := range sizes {
		if share := left / (len(sizes) - i); size > share {
			return share
		}
		left -= size
	}
	return total
}

// enlist rewrites the directories of listings, so that each has this server and no server whose counts have expired.
func (c *Counts) enlist(tx *keyspace.Tx, listings []listing) error {
	if len(listings) == 0 {
		return nil
	}
	var names []store.Name
	for _, l := range listings {
		for _, id := range l.ids {
			names = append(names, l.scope.nameOf(id))
		}
	}
	// Read the versions outside the transaction, or else it would conflict with every write of another server's counts.
	versions, err := c.cfg.Engine.Versions(tx.Context(), names)
	if err != nil {
		return err
	}
	for _, l := range listings {
		if err := c.rewriteDirectory(tx, l, versions[:len(l.ids)]); err != nil {
			return err
		}
		versions = versions[len(l.ids):]
	}
	return nil
}

// rewriteDirectory is like enlist, for one directory. versions holds the versions of the listed servers' counts.
func (c *Counts) rewriteDirectory(tx *keyspace.Tx, l listing, versions []uint64) error {
	var live []string
	for i, id := range l.ids {
		if versions[i] == 0 {
			// The server may be writing its counts just now, so make the removal conditional on their absence.
			if counts, err := tx.Look(l.scope.nameOf(id)); err != nil {
				return err
			} else if counts == nil {
				continue
			}
		}
		live = append(live, id)
	}
	if len(live) == maxServers {
		return store.ErrFull
	}
	return tx.Put(l.scope.directory, &wire.Record{Value: []byte(strings.Join(live, "") + c.id), Timeout: directoryTTL})
}
