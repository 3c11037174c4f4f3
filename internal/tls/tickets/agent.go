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
	startupGracePeriod = 5 * time.Minute // files from before the start stay, as long as the store does not answer
	reportInterval     = 5 * time.Minute
	reportTTL          = 3 * reportInterval
	minRetryDelay      = 10 * time.Second // after a failure, doubled each time
	maxRetryDelay      = 10 * time.Minute
)

// Options are what an [Agent] works with.
type Options struct {
	Store    store.Records // nil until it is known: see [Agent.Run]
	Targets  []Target
	Commands []string // run one after the other after files have changed
	Owner    Owner
	Logger   *slog.Logger

	now func() time.Time // for tests
}

// A Status is what an agent says of one target. It has no keys.
type Status struct {
	Set     string    `json:"set"`
	Format  string    `json:"format"`
	File    string    `json:"file"`
	Shared  bool      `json:"shared"`          // or the keys are this machine's own
	Key     string    `json:"key,omitempty"`   // the ID of the key that encrypts
	Since   time.Time `json:"since,omitzero"`  // when the files changed last
	Problem string    `json:"error,omitempty"` // why they are not as they should be
}

// An Agent brings sets of ticket keys to the servers on its machine. Make one with [New], call Prepare and Begin before
// servers start, then Run.
type Agent struct {
	opts Options
	sets []*followedSet // in the order of the targets

	started         time.Time
	commandsPending bool          // the commands have to run
	retryDelay      time.Duration // after their last failure; 0: there was none
	retryAt         time.Time     // for the commands

	mu          sync.Mutex
	status      []Status // one for each target
	commandErr  string   // why a command failed; empty: none has
	redactedErr string   // the same without the command's text, which may contain a password and so stays on this machine
}

// A following is a set of which the cluster is told who has its keys.
type followedSet struct {
	*Follower
	nextReport time.Time // the next one
	lastReport string    // what was in the last
}

// New makes an agent.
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

// Prepare writes random keys where files are missing: most servers do not start without them, and a file system in
// memory is empty after a boot. It also schedules the commands if they have not succeeded with the present files.
func (a *Agent) Prepare() error {
	now := a.opts.now()
	for i := range a.opts.Targets {
		t := &a.opts.Targets[i]
		f := a.findSet(t.Set)
		if dir := filepath.Dir(t.File); !inMemory(dir) {
			a.opts.Logger.Warn("keys of session tickets would be on a disk, which may keep them after their time: "+
				"give a path below /run", "file", t.File)
		}
		if r := f.localRing(now); t.missing(r, now) {
			if _, err := t.write(r, now, a.opts.Owner); err != nil {
				return fmt.Errorf("ticket keys for %s: %w", t.Format.Name, err)
			}
		}
		a.commandsPending = a.commandsPending || len(a.opts.Commands) > 0 && !a.loaded(t)
	}
	return nil
}

// Begin asks for the sets once, so that servers which start afterwards have shared keys from their first ticket on.
func (a *Agent) Begin(ctx context.Context, s store.Records) {
	a.opts.Store = s
	a.poll(ctx)
}

// Run follows the sets until ctx is done.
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

// look asks for the sets and writes files, if either is due, and returns when something is due next.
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

// step does what is due, and returns when something is due next.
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

// bring writes a target's files, if they have to change, and returns when they do next.
func (a *Agent) updateTarget(ctx context.Context, i int) (next time.Time) {
	t, now := &a.opts.Targets[i], a.opts.now()
	f := a.findSet(t.Set)
	r, shared, next := f.Ring(now)
	if !shared && !f.known && now.Sub(a.started) < startupGracePeriod && !t.missing(r, now) {
		return earlier(next, a.started.Add(startupGracePeriod)) // what another agent has written may be shared
	}
	changed, err := t.write(r, now, a.opts.Owner)
	if err == nil && t.Socket != "" {
		var pushed int
		pushed, err = pushHAProxyKeys(ctx, t.Socket, t.File, r)
		if pushed > 0 {
			a.opts.Logger.Info("haproxy was told new ticket keys", "set", t.Set, "keys", pushed)
		}
	}
	if changed { // new keys do not wait for the backoff of an earlier failure
		a.commandsPending, a.retryDelay, a.retryAt = true, 0, time.Time{}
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
		a.opts.Logger.Error("ticket keys can't be brought to their server", "set", t.Set, "file", t.File, "error", err)
	}
	s.Shared, s.Key, s.Problem = shared, r.Current.ID, ""
	if err != nil {
		s.Problem = err.Error()
		next = earlier(next, now.Add(minRetryDelay))
	}
	return next
}

// runCommands runs the commands that make servers read their files. All run again when one has failed.
func (a *Agent) runCommands(ctx context.Context) {
	problem, failure := "", ""
	for _, command := range a.opts.Commands {
		if err := runCommand(ctx, command); err != nil {
			problem, failure = fmt.Sprintf("%s: %v", command, err), err.Error()
			a.opts.Logger.Error("the command that makes servers take new ticket keys failed; it is tried again",
				"command", command, "error", err)
		}
	}
	if a.commandsPending = problem != ""; a.commandsPending {
		a.retryDelay = min(max(2*a.retryDelay, minRetryDelay), maxRetryDelay)
		a.retryAt = a.opts.now().Add(a.retryDelay)
	} else if len(a.opts.Commands) > 0 {
		a.markLoaded()
	}
	a.mu.Lock()
	a.commandErr, a.redactedErr = problem, failure
	a.mu.Unlock()
}

// Status tells how the targets are, and why a command failed last; empty if none did.
func (a *Agent) Status() (targets []Status, command string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return append([]Status{}, a.status...), a.commandErr
}

// tell leaves word in the cluster of which key this machine's servers have, for "dc_admin tickets".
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
			if s.Problem == "" && a.redactedErr != "" {
				s.Problem = "not loaded, -tickets-run failed: " + a.redactedErr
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
