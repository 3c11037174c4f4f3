// Package durability checks that servers keep their acknowledged writes while a test kills or restarts them.
package durability

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/loadgen"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

// A LedgerConfig configures a [Ledger]. Only Addresses is required. In the other fields, the zero value selects the
// default.
type LedgerConfig struct {
	// Addresses lists the servers. They must share one data set, so that a write acknowledged by one server is visible
	// on all. Writers are distributed across the servers, and fail over to the next when their server does not respond.
	Addresses []wire.Address
	// Writers is the number of concurrent writers, each with its own sessions. The default is 4 per address.
	Writers int
	// Pause is how long a writer waits between requests. The default is no pause.
	Pause time.Duration
	// DataMin and DataMax are the minimum and maximum size of a session's data, in bytes. The defaults are 100 and
	// 1000.
	DataMin, DataMax int
	// Timeout is the session timeout. Close to its expiry, a session may be either present or absent. The default is
	// one hour.
	Timeout time.Duration
	// RequestTimeout limits the wait for one response. The default is 5 s.
	RequestTimeout time.Duration
	// StaleReads indicates that servers may return stale data. If it is set, [Ledger.Run] sends only writes.
	StaleReads bool
	// Seed is the random seed for the writers' choice of operations; by default it is chosen at random. It does not
	// affect session IDs and data, which differ for every Ledger.
	Seed uint64
}

// These constants set how often, in percent, a Ledger chooses each operation on an existing session. All remaining
// operations add a new session.
const (
	percentRemove       = 15
	percentDuplicateAdd = 5 // an ADD of a session that already exists
	percentGet          = 10
)

// A state records whether a test session exists on the servers, as far as the responses received so far show.
type state uint8

const (
	unsent       state = iota // the ADD was never sent, or was refused
	maybeAdded                // the ADD was sent, but its outcome is unknown
	added                     // the ADD was acknowledged
	maybeRemoved              // the session was added, and the outcome of its REMOVE is unknown
	removed                   // the REMOVE was acknowledged
)

// An entry is a Ledger's knowledge of one session. The session's ID and data are derived from the entry's index.
type entry struct {
	state state
	added int64 // added is when the ADD was sent, in Unix milliseconds.
}

// A Ledger writes sessions and records every response, so that it can verify that servers kept their acknowledged
// writes after being killed, partitioned or restarted:
//
//	l, err := durability.NewLedger(durability.LedgerConfig{Addresses: nodes})
//	...
//	go func() { done <- l.Run(ctx) }()
//	// Kill and restart nodes, then cancel ctx.
//	if err := <-done; err != nil { ... } // a response was wrong
//	for _, node := range nodes {
//		if err := l.Verify(verifyCtx, node); err != nil { ... } // a session was lost, changed or resurrected
//	}
//
// A Ledger checks these rules:
//
//  1. After an acknowledged ADD, the session exists until it expires or is removed.
//  2. After an acknowledged REMOVE, the session stays absent.
//  3. An ADD of an existing session returns MATCHING_SESSION.
//  4. The first ADD of a new session never returns MATCHING_SESSION, and the first REMOVE of an existing session never
//     returns NOTOK, even if servers retry the request after a failure.
//  5. A session that exists has the data that was added.
//
// A request that gets DISCONNECTED or no response may have been executed, or may be executed later. Servers evict
// sessions when they are full, so their session limit must exceed the number of sessions that the Ledger adds.
//
// A Ledger is safe for concurrent use, but only one call of Run may be active at a time.
type Ledger struct {
	cfg    LedgerConfig
	corpus *loadgen.Corpus
	gap    loadgen.GapTracker

	mu      sync.Mutex
	entries []entry
	counts  Counts
	wrong   []string
}

// Counts holds statistics on the requests that a [Ledger] has made.
type Counts struct {
	Added        uint64 // Added counts acknowledged ADDs.
	Removed      uint64 // Removed counts acknowledged REMOVEs.
	Unknown      uint64 // Unknown counts writes that were sent but whose outcome is unknown.
	NotSent      uint64 // NotSent counts writes that reached no server.
	Disconnected uint64 // Disconnected counts the writes answered with the status DISCONNECTED. Unknown includes them.
	Checked      uint64 // Checked counts correct responses to GETs and to duplicate ADDs.
}

// NewLedger validates cfg and returns a Ledger. It does not connect to any server.
func NewLedger(cfg LedgerConfig) (*Ledger, error) {
	if len(cfg.Addresses) == 0 {
		return nil, errors.New("LedgerConfig.Addresses must list at least one server")
	}
	cfg.Writers = cmp.Or(cfg.Writers, 4*len(cfg.Addresses))
	cfg.DataMin = cmp.Or(cfg.DataMin, 100)
	cfg.DataMax = cmp.Or(cfg.DataMax, max(1000, cfg.DataMin))
	cfg.Timeout = cmp.Or(cfg.Timeout, time.Hour)
	cfg.RequestTimeout = cmp.Or(cfg.RequestTimeout, loadgen.DefaultRequestTimeout)
	cfg.Seed = cmp.Or(cfg.Seed, rand.Uint64())
	if cfg.Timeout < time.Millisecond || cfg.Timeout > wire.MaxTimeout || cfg.Writers < 1 {
		return nil, fmt.Errorf("invalid number of writers (%d) or session timeout (%v)", cfg.Writers, cfg.Timeout)
	}
	c, err := loadgen.NewCorpus(cfg.DataMin, cfg.DataMax, codec.MaxAddData)
	if err != nil {
		return nil, err
	}
	l := &Ledger{cfg: cfg, corpus: c}
	l.gap.Start()
	return l, nil
}

// Counts returns a snapshot of the Ledger's request statistics.
func (l *Ledger) Counts() Counts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts
}

// LongestGap returns the longest period in which the Ledger received no response from any server. Only time spent in
// [Ledger.Run] is measured. An ongoing period is not included until a response arrives or Run returns.
// [Ledger.ResetGap] resets the result.
func (l *Ledger) LongestGap() time.Duration { return l.gap.Longest() }

// ResetGap resets the longest recorded period without a response (see LongestGap) to zero, so that the next outage can
// be measured.
func (l *Ledger) ResetGap() { l.gap.Reset() }

// newEntry appends an entry for a new session and returns its index.
func (l *Ledger) newEntry() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = append(l.entries, entry{})
	return len(l.entries) - 1
}

func (l *Ledger) entry(n int) entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.entries[n]
}

func (l *Ledger) set(n int, e entry, count func(*Counts)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries[n] = e
	count(&l.counts)
}

// mustExist reports whether the added session e must still exist at time at, because it is not yet close to its expiry.
func (l *Ledger) mustExist(e entry, at time.Time) bool {
	return at.Before(time.UnixMilli(e.added).Add(l.cfg.Timeout - loadgen.DefaultMargin))
}

// expired reports whether the added session e must have expired by time at.
func (l *Ledger) expired(e entry, at time.Time) bool {
	return at.After(time.UnixMilli(e.added).Add(l.cfg.RequestTimeout + l.cfg.Timeout + loadgen.DefaultMargin))
}
