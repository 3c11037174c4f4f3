package tickets

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

const (
	// startupGracePeriod is how long a new agent keeps existing key files while the store is unreachable.
	startupGracePeriod = 5 * time.Minute
	reportInterval     = 5 * time.Minute
	reportTTL          = 3 * reportInterval
	// minRetryDelay is the delay after a first failure. It doubles each time a command fails again.
	minRetryDelay = 10 * time.Second
	maxRetryDelay = 10 * time.Minute
)

// Options configure an [Agent].
type Options struct {
	Store    store.Records // Store holds the key sets. It may be nil until [Agent.Begin] or [Agent.Run] sets it.
	Targets  []Target
	Commands []string // Commands are shell commands that run in order after key files have changed.
	Owner    Owner
	Logger   *slog.Logger

	now func() time.Time // now replaces time.Now in tests.
}

// A Status describes the key files of one [Target]. It contains no secrets.
type Status struct {
	Set     string    `json:"set"`
	Format  string    `json:"format"`
	File    string    `json:"file"`
	Shared  bool      `json:"shared"`          // Shared is false if the keys are random keys local to this machine.
	Key     string    `json:"key,omitempty"`   // Key is the ID of the current encryption key.
	Since   time.Time `json:"since,omitzero"`  // Since is when the key files last changed.
	Problem string    `json:"error,omitempty"` // Problem is why the keys could not be delivered, or empty.
}

// WhyUndelivered returns why the TLS server does not get the shared keys, or "" if it gets them. It also returns ""
// while a new Agent keeps the existing key files, which may hold the shared keys.
func (s Status) WhyUndelivered() string {
	hasLocalKeys := s.Key != "" && !s.Shared
	if s.Problem == "" && hasLocalKeys {
		return fmt.Sprintf("the ticket keys are not shared, because the key set %q is missing or unavailable: "+
			"compare its name with \"dc_admin tickets\" on a node, and read the proxy's log", s.Set)
	}
	return s.Problem
}

// An Agent delivers session ticket keys to the TLS servers on its machine. Create one with [New], call Prepare and
// Begin before the servers start, and then call Run.
type Agent struct {
	opts Options
	// sets holds the state of each ticket key set that the agent follows, in the order of opts.Targets.
	sets []*followedSet

	started time.Time
	// commandsPending is true while the commands that make the TLS servers reload their keys still need to run.
	commandsPending bool
	retryDelay      time.Duration // retryDelay is the backoff after the last failed command, or 0.
	retryAt         time.Time     // retryAt is the earliest time to run the commands again.

	mu     sync.Mutex
	status []Status // status holds the key delivery status of each target (a TLS server's key file).
	// commandErr says which reload command has failed and how, or is empty. It leaves this machine, so it has neither
	// the command line nor the command's output, which may contain a password.
	commandErr string
}

// A followedSet is an Agent's state for one set of ticket keys: the Follower that polls the cluster for the set, and
// the Agent's last published status report.
type followedSet struct {
	*Follower
	nextReport time.Time // nextReport is when the next report is due, even if nothing has changed.
	// lastReport summarizes the most recently published report (key IDs and errors), to detect changes.
	lastReport string
}

// New returns an Agent for opts.Targets.
func New(opts Options) *Agent {
	if opts.now == nil {
		opts.now = time.Now
	}
	a := &Agent{opts: opts, started: opts.now()}
	for i := range opts.Targets {
		t := &opts.Targets[i]
		a.status = append(a.status, Status{Set: t.Set, Format: t.Format.Name, File: t.File})
		if a.findSet(t.Set) == nil {
			a.sets = append(a.sets, &followedSet{Follower: Follow(t.Set, opts.Logger)})
		}
	}
	return a
}

func (a *Agent) findSet(set string) *followedSet {
	for _, f := range a.sets {
		if f.name == set {
			return f
		}
	}
	return nil
}

// Prepare fills any missing ticket key files with random keys, because most TLS servers do not start without these
// files. The files are normally missing after a boot, since they live in an in-memory file system.
//
// Prepare also schedules the commands that make the servers reload their keys, unless those commands have already
// succeeded for the current files.
func (a *Agent) Prepare() error {
	now := a.opts.now()
	for i := range a.opts.Targets {
		t := &a.opts.Targets[i]
		f := a.findSet(t.Set)
		if dir := filepath.Dir(t.File); !inMemory(dir) {
			a.opts.Logger.Warn("ticket key file is on disk, where keys can be recovered after they expire: "+
				"use a path under /run", "file", t.File)
		}
		if r := f.localRing(now); t.missing(r, now) {
			if _, err := t.write(r, now, a.opts.Owner); err != nil {
				return fmt.Errorf("cannot write the initial ticket keys for %s: %w", t.Format.Name, err)
			}
		}
		a.commandsPending = a.commandsPending || len(a.opts.Commands) > 0 && !a.loaded(t)
	}
	return nil
}

// Begin fetches the cluster's TLS ticket keys from s once, and writes the key files. TLS servers that start afterwards
// therefore use the shared keys right away.
func (a *Agent) Begin(ctx context.Context, s store.Records) {
	a.opts.Store = s
	a.poll(ctx)
}

// Run polls the key sets in s and keeps the key files up to date, until ctx is done.
func (a *Agent) Run(ctx context.Context, s store.Records) {
	a.opts.Store = s
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		timer.Reset(max(a.step(ctx).Sub(a.opts.now()), 10*time.Millisecond))
	}
}

// poll fetches the key sets that are due for polling and updates the key files. It returns when it should be called
// next.
func (a *Agent) poll(ctx context.Context) (next time.Time) {
	next = a.opts.now().Add(time.Minute)
	for _, f := range a.sets {
		next = earlier(next, f.Poll(ctx, a.opts.Store, a.opts.now()))
	}
	for i := range a.opts.Targets {
		next = earlier(next, a.updateTarget(ctx, i))
	}
	return next
}

// step polls the key sets, runs the reload commands and publishes status reports, each only if it is due. It returns
// when it should be called next.
func (a *Agent) step(ctx context.Context) (next time.Time) {
	next = a.poll(ctx)
	if a.commandsPending && !a.opts.now().Before(a.retryAt) {
		a.runCommands(ctx)
	}
	if a.commandsPending {
		next = earlier(next, a.retryAt)
	}
	for _, f := range a.sets {
		a.publishReport(ctx, f)
	}
	return next
}

// updateTarget rewrites the key files of target i if they are out of date, and returns when they next need an update.
func (a *Agent) updateTarget(ctx context.Context, i int) (next time.Time) {
	t, now := &a.opts.Targets[i], a.opts.now()
	f := a.findSet(t.Set)
	r, shared, next := f.Ring(now)
	awaitsFirstResponse := !f.known && now.Sub(a.started) < startupGracePeriod
	if !shared && awaitsFirstResponse && !t.missing(r, now) {
		// The store has not responded since the agent started. Do not replace the key files with random keys yet,
		// because they may still hold the cluster's keys from before the restart.
		return earlier(next, a.started.Add(startupGracePeriod))
	}
	changed, err := t.write(r, now, a.opts.Owner)
	if err == nil && t.Socket != "" {
		var pushed int
		pushed, err = pushHAProxyKeys(ctx, t.Socket, t.File, r)
		if pushed > 0 {
			a.opts.Logger.Info("sent new ticket keys to haproxy", "set", t.Set, "keys", pushed)
		}
	}
	if err == nil {
		err = f.accessError(now)
	}
	// Run the reload commands for the new keys immediately, even if they are backing off after an earlier failure.
	if changed {
		a.commandsPending = true
		a.retryDelay = 0
		a.retryAt = time.Time{}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	s := &a.status[i]
	if changed {
		s.Since = now
		a.opts.Logger.Info("ticket keys were written", "set", t.Set, "format", t.Format.Name, "file", t.File,
			"shared", shared, "key", r.Current.ID)
	}
	if err != nil && s.Problem == "" {
		a.opts.Logger.Error("cannot deliver ticket keys to the server", "set", t.Set, "file", t.File, "error", err)
	}
	s.Shared = shared
	s.Key = r.Current.ID
	s.Problem = ""
	if err != nil {
		s.Problem = err.Error()
		next = earlier(next, now.Add(minRetryDelay))
	}
	return next
}

// runCommands runs the commands that make the TLS servers reload their key files. If any command fails, all of them are
// retried after a backoff.
func (a *Agent) runCommands(ctx context.Context) {
	problem := ""
	for i, command := range a.opts.Commands {
		if stderr, err := runCommand(ctx, command); err != nil {
			problem = fmt.Sprintf("command %d: %v; see the proxy's log", i+1, err)
			a.opts.Logger.Error("ticket key reload command failed; will retry",
				"command", i+1, "error", err, "stderr", stderr)
		}
	}
	if a.commandsPending = problem != ""; a.commandsPending {
		a.retryDelay = min(max(2*a.retryDelay, minRetryDelay), maxRetryDelay)
		a.retryAt = a.opts.now().Add(a.retryDelay)
	} else if len(a.opts.Commands) > 0 {
		a.markLoaded()
	}
	a.mu.Lock()
	a.commandErr = problem
	a.mu.Unlock()
}

// Status returns the state of the ticket key files of each TLS server. The second result is the error message of the
// commands that make the servers reload their keys, or "" if their latest run succeeded.
func (a *Agent) Status() (targets []Status, command string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return append([]Status{}, a.status...), a.commandErr
}

// publishReport stores a [Report] in the cluster, for "dc_admin tickets" to show. The report says which ticket key of
// the set f this machine's TLS servers have. If nothing changes, the report is rewritten about once per reportInterval.
func (a *Agent) publishReport(ctx context.Context, f *followedSet) {
	now := a.opts.now()
	if f.set == nil || f.lastErr != nil {
		return
	}
	host, _ := os.Hostname()
	r := Report{Host: host, At: now.UTC().Truncate(time.Second)}
	id, summary := sha256.New(), ""
	a.mu.Lock()
	for _, s := range a.status {
		if s.Set == f.name {
			if s.Problem == "" && a.commandErr != "" {
				s.Problem = "not loaded, -tickets-run failed: " + a.commandErr
			}
			r.Files = append(r.Files, s)
			fmt.Fprintf(id, "%s\x00%s\x00", host, s.File)
			summary += s.Key + s.Problem
		}
	}
	a.mu.Unlock()
	if summary == f.lastReport && now.Before(f.nextReport) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	key := reportPrefix + f.name + "\x00" + hex.EncodeToString(id.Sum(nil)[:16])
	if _, err := a.opts.Store.Put(ctx, []byte(key), wire.Record{Value: r.encode(), Timeout: reportTTL},
		wire.Condition{}); err == nil {
		f.lastReport, f.nextReport = summary, now.Add(reportInterval-rand.N(reportInterval/10))
	}
}
