package script

import (
	"context"
	"errors"
	"math"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/wire/resp/internal/lua"
)

// ErrTime is why a script ends that has taken too long.
var ErrTime = errors.New("the script takes too long")

// ErrMemory is why a script ends that has used too much memory.
var ErrMemory = lua.ErrMemory

// ErrKilled is why a script ends after [Runner.Kill].
var ErrKilled error = Refusal("Script killed by user with SCRIPT KILL...")

// maxSteps take from a fifth of a second to a few seconds.
const maxSteps = 10_000_000

// A Runner runs scripts. All methods may be called at the same time.
type Runner struct {
	env    *lua.Environment
	limits lua.Limits
	// Of libraries, while they are loaded and when their functions are called.
	loading, calling *lua.Environment

	cache     cache
	scheduler *scheduler

	mu       sync.Mutex
	longRuns map[*run]struct{} // the runs that have taken more than a moment
}

// New returns a runner for scripts that see a version of Redis, such as 7.0.15. A script may allocate at most half of
// memory bytes; Call.Reserve limits what all scripts use together.
func New(version string, memory int) *Runner {
	r := &Runner{
		env:       lua.NewEnvironment(libraries(redisLibrary(version)), "KEYS", "ARGV"),
		limits:    lua.Limits{Steps: maxSteps, Memory: memory / 2},
		scheduler: newScheduler(),
		longRuns:  make(map[*run]struct{}),
	}
	r.loading, r.calling = newLibraryEnvironments(version)
	return r
}

// libraries are those that Redis adds to Lua's.
func libraries(redis *lua.Table) map[string]lua.Value {
	return map[string]lua.Value{
		"bit": lua.NewLibrary(bitLibrary), "cjson": jsonLibrary(), "cmsgpack": msgpackLibrary(),
		"redis": redis, "struct": lua.NewLibrary(structLibrary),
	}
}

// A Call is one run of a script.
type Call struct {
	Keys, Args [][]byte
	RESP3      bool // the client speaks it

	Function string   // its name, "" for a script
	Command  [][]byte // what the client has sent, for [Runner.Running]
	// Patient calls end when their time is over, however many steps they have taken.
	NoStepLimit bool

	// Do carries out a command and gives its answer, in RESP3 if the script wants that. The arguments are its own; the
	// answer is lent until the next call. An error ends the script at once, and is what Run returns.
	Do func(args [][]byte, resp3 bool) ([]byte, error)
	// May tells whether the client may give a command, and whether there is such a command.
	Permitted func(args [][]byte) (may, known bool)
	// Reserve, if not nil, is called before the script allocates more than a little memory. An error ends the script,
	// and is what Run returns.
	Reserve func(bytes int) error
}

// A run is what redis' functions know of the script that calls them.
type run struct {
	*Call
	r     *Runner
	resp3 bool // what redis.setresp has set
	json  jsonConfig

	registering bool // a library's text runs, and not yet one of its functions
	functions   []*Function

	ctx      context.Context
	began    time.Time
	deadline time.Time
	slot     slot
	killed   atomic.Bool
}

// tick is called by the interpreter every thousand steps. It yields to other scripts when the time slice is used up,
// and returns an error if the run must end.
func (r *run) tick() error {
	err := r.slot.tick(r.ctx)
	if r.slot.ticks == 2 {
		r.r.mu.Lock()
		r.r.longRuns[r] = struct{}{}
		r.r.mu.Unlock()
	}
	switch {
	case err != nil:
		return err
	case r.killed.Load():
		return ErrKilled
	case !r.deadline.IsZero() && time.Now().After(r.deadline), r.ctx.Err() != nil:
		return ErrTime
	}
	return nil
}

// ended forgets a run.
func (r *run) unregister() {
	if r.slot.ticks > 1 {
		r.r.mu.Lock()
		delete(r.r.longRuns, r)
		r.r.mu.Unlock()
	}
}

// oldest finds the run that has lasted for the longest, of functions or of scripts. There is none unless it has taken
// more than a moment.
func (r *Runner) oldest(function bool) (oldest *run) {
	for one := range r.longRuns {
		if (one.Function != "") == function && (oldest == nil || one.began.Before(oldest.began)) {
			oldest = one
		}
	}
	return oldest
}

// Kill ends the script, or the function, that has been running for the longest. The result is false if none has for
// more than a moment.
func (r *Runner) Kill(function bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	one := r.oldest(function)
	if one != nil {
		one.killed.Store(true)
	}
	return one != nil
}

// Busy tells whether a script, or a function, has been running for longer than some time.
func (r *Runner) Busy(function bool, threshold time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	one := r.oldest(function)
	return one != nil && time.Since(one.began) > threshold
}

// Running tells of the function that has been running for the longest: its name, the command that has called it, and
// for how long. The name is empty if none has for more than a moment.
func (r *Runner) Running() (name string, command []string, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	one := r.oldest(true)
	if one == nil {
		return "", nil, 0
	}
	for _, arg := range one.Command {
		command = append(command, string(arg))
	}
	return one.Function, command, time.Since(one.began)
}

// Run runs a script and appends its answer, or the error that ended it, in RESP. It has three quarters of the context's
// time, so that there is some left to commit what it did. If Run returns an error, a command could not be carried out,
// a bound was broken or the time is over: then nothing that the script did may stay.
func (r *Runner) Run(ctx context.Context, s *Script, c *Call, dst []byte) ([]byte, error) {
	host := &run{Call: c}
	err := r.execute(ctx, s.program, host, func(t *lua.Thread, v lua.Value) { dst = host.appendReply(t, v, dst) },
		stringList(c.Keys), stringList(c.Args))
	return appendUncaughtError(dst, err, s.Sum, "@user_script")
}

// answer appends what a script returns.
func (r *run) appendReply(t *lua.Thread, v lua.Value, dst []byte) []byte {
	a := replyWriter{t: t, dst: dst, client3: r.RESP3, script3: r.resp3}
	a.append(v, 0)
	return a.dst
}

// ended appends the error that a script did not catch, if that has ended it.
func appendUncaughtError(dst []byte, err error, name, source string) ([]byte, error) {
	if e, is := err.(*lua.Error); is {
		return appendError(dst, errorText(e)+" script: "+name+", on "+source+":"+strconv.Itoa(e.Line)+"."), nil
	}
	return dst, err
}

// carryOut runs a program when it is its turn, for as long as it may take.
func (r *Runner) execute(ctx context.Context, p *lua.Program, host *run, done func(*lua.Thread, lua.Value),
	variables ...lua.Value) error {
	host.slot.scheduler = r.scheduler
	if err := host.slot.acquire(ctx); err != nil {
		return err
	}
	defer host.slot.release()

	host.r, host.json, host.ctx, host.began = r, jsonDefaults, ctx, time.Now()
	defer host.unregister()
	if deadline, is := ctx.Deadline(); is {
		host.deadline = host.began.Add(deadline.Sub(host.began) * 3 / 4)
	}
	limits := r.limits
	limits.Reserve = host.Reserve
	if limits.Interrupt = host.tick; host.NoStepLimit {
		limits.Steps = math.MaxInt
	}
	return p.Run(limits, host, done, variables...)
}

// stringList makes a table of strings.
func stringList(all [][]byte) *lua.Table {
	list := make([]lua.Value, len(all))
	for i, s := range all {
		list[i] = string(s)
	}
	return lua.NewTable(list...)
}

// do executes a command. Meanwhile another script may compute.
func (r *run) do(args [][]byte) ([]byte, error) {
	r.slot.release()
	reply, err := r.Do(args, r.resp3)
	if err != nil {
		return nil, err
	}
	return reply, r.slot.acquire(r.ctx)
}
