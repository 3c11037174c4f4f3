package serve

import (
	"context"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/base/ilist"
)

// An Answer is an answer that encodes itself.
type Answer interface {
	// AppendAnswer appends the answer to dst; nothing, if there is none to give. It is called once. It is called with
	// the connection's lock held, so it must be quick and must not call the Conn.
	AppendAnswer(dst []byte) []byte
}

// A Request is a request that is carried out while its connection goes on. Its type embeds a [Call].
type Request interface {
	Answer
	// Do carries the request out, and sees to it that Call.Finish is called, in Do or later. With Config.Inline it must
	// not wait for anything, unless Call.Waits is set. Do is not called if the request is overdue before its turn
	// comes.
	Do(ctx context.Context)
	// AppendFailure appends the answer to a request that is overdue, or for which there is no room. It may be called
	// while Do runs. Otherwise it is as AppendAnswer, and only one of the two is called.
	AppendFailure(dst []byte) []byte

	call() *Call
}

// A Joiner is a [Request] that can be carried out together with requests behind it that wait for it.
type Joiner interface {
	Request
	// Join takes in the next request with the same key, if that can be: then Do carries that one out too, and sees to
	// it that Finish is called on both, on the earlier one first. It is called before Do, with the connection's lock
	// held, so it must be quick and must not call the Conn.
	Join(next Request) bool
}

// failure is the Answer of a request that was not carried out.
type failure struct{ Request }

func (f failure) AppendAnswer(dst []byte) []byte { return f.AppendFailure(dst) }

// A Call is what the Conn keeps for a request. The fields from answered on are under the connection's mu.
type Call struct {
	// Waits says that Do may wait though the server is Inline: a worker carries the request out. Set it before Begin.
	Waits bool
	// Longer is how much more time than RequestTimeout the request has: it waits for what another client does. Set it
	// before Begin.
	ExtraTimeout time.Duration
	// Batch is the kind of batch, from 1 to BatchKinds, in which a [Batched] is carried out; 0: none. Set it before
	// Begin.
	Batch uint8
	// Leads delays the start of a [Joiner] until the requests that have arrived with it are begun, so that they can
	// join it. Set it before Begin.
	Leads bool
	// Overhead is the memory that the request holds besides the bytes of Keep. It counts toward MaxHeld. Set it before
	// Begin.
	Overhead int
	// Prepaid is the number of bytes of the Work pool that pay for the answer. The request may set it before HasRoom or
	// Finish, which take the bytes over.
	Prepaid int

	c       *Conn
	request Request
	kept    *[]byte // copy of a part of the request's message
	key     uint64  // in calls.tails
	ctx     Context

	responded      bool
	queuedResponse *[]byte // the answer, while an earlier request's answer must go out first
	follower       *Call   // the next request with the same key, which waits for this one
	deadlinePaused bool    // waits for an earlier request with its key, or for its client; its own time begins after that
	joined         bool    // after is carried out together with this one
	size           int     // of the answer, once it had to have room; see HasRoom
	reserved       int     // bytes that are promised to the answer
	prepays        bool    // the request pays for its answer, so it needs no promise once the answer is due
	number         int     // of the request on its connection

	ilist.Links[Call] // in calls.list
}

func (call *Call) call() *Call { return call }

// calls are the requests of a connection that have been begun, under the connection's mu.
type calls struct {
	list         ilist.List[Call, *Call] // requests not answered, or whose answers wait for an earlier one, as they arrived
	tails        map[uint64]*Call        // the last request with each key
	timer        *time.Timer             // fires at armed: at the first deadline, or before
	timerAt      time.Time
	lastProgress time.Time // when a request last finished in time, or a client's pause was over; zero unless Ordered
	begun        int       // requests so far
	open         int       // requests in list
	held         int       // bytes of messages that these requests keep

	deferred []*Call // requests for whose answers there was no room, as they arrived; see HasRoom
	reserved int     // bytes that are promised to answers which are to come
}

// Keep copies what a request needs of its message, joined, to memory that is the request's until it is finished. It may
// be called once, before Begin.
func (call *Call) Keep(parts ...[]byte) []byte {
	size := 0
	for _, p := range parts {
		size += len(p)
	}
	call.kept = getBuffer()
	*call.kept = slices.Grow(*call.kept, size)
	for _, p := range parts {
		*call.kept = append(*call.kept, p...)
	}
	return *call.kept
}

// heldSize returns the bytes that the request counts toward MaxHeld.
func (call *Call) heldSize() int { return len(*call.kept) + call.Overhead }

// Deadline is when the request has to be answered.
func (call *Call) Deadline() time.Time { return call.ctx.deadline }

// Begin has a request carried out, after all that were begun with the same key.
func (c *Conn) Begin(r Request, key uint64) {
	s, k := c.s, r.call()
	k.c, k.request, k.key = c, r, key
	k.ctx.watched = true
	if k.kept == nil {
		k.Keep()
	}
	if s.counters.inFlight.Add(1) > int64(s.cfg.MaxRequests) {
		s.counters.inFlight.Add(-1)
		s.counters.overloaded.Add(1)
		s.overloadLog.Warn("request refused: too many are in flight", "limit", s.cfg.MaxRequests)
		c.Answer(failure{r})
		putBuffer(k.kept)
		return
	}
	c.shared = true

	c.mu.Lock()
	k.ctx.deadline = c.deadline().Add(k.ExtraTimeout)
	if c.broken != nil || c.failing.Load() {
		k.ctx.Cancel()
	}
	calls := &c.calls
	calls.begun++
	k.number = calls.begun
	calls.open++
	calls.held += k.heldSize()
	s.counters.held.Add(int64(k.heldSize()))
	calls.list.Push(k)
	c.armTimer(k.ctx.deadline)
	if calls.tails == nil {
		calls.tails = make(map[uint64]*Call)
	}
	tail := calls.tails[key]
	calls.tails[key] = k
	if tail != nil {
		tail.follower, k.deadlinePaused = k, s.cfg.Ordered && !tail.responded
	}
	c.mu.Unlock()
	switch {
	case tail != nil:
	case k.Batch > 0:
		c.addToBatch(k)
	case k.Leads:
		c.startPending()
		c.leader = k
	default:
		k.begin()
	}
}

// MustBegin tells whether a request with this key can't be answered at once: one before it is under way, or it may have
// to wait until the answers to others are taken.
func (c *Conn) MustBegin(key uint64) bool {
	switch {
	case c.s.overSoftLimit():
		return true
	case !c.shared:
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.calls.tails[key] != nil || c.out.size >= flushSize
}

// Crowded reports whether so many responses wait for their clients that every further response needs [Call.HasRoom].
func (call *Call) Crowded() bool { return call.c.s.overSoftLimit() }

// begin has the request carried out: by a worker, or at once with Config.Inline.
func (call *Call) begin() {
	if call.c.s.cfg.Inline && !call.Waits && !(call.Leads && call.hasFollower()) {
		call.execute(false)
	} else {
		call.c.s.workers.run(call)
	}
}

// hasFollower reports whether a later request waits for k.
func (call *Call) hasFollower() bool {
	call.c.mu.Lock()
	defer call.c.mu.Unlock()
	return call.follower != nil
}

// run implements task.
func (call *Call) run() { call.execute(true) }

// execute executes the request, unless it became overdue while it waited for another with its key. Other requests join
// it only on a worker, because executing several requests may block.
func (call *Call) execute(onWorker bool) {
	switch {
	case call.ctx.Err() != nil:
		call.finish(failure{call.request})
	case onWorker:
		call.request.Do(&call.joinFollowers().ctx)
	default:
		call.request.Do(&call.ctx)
	}
}

// gather has the requests that wait for this one join it, as far as they can. It returns the last of them, whose time
// is up last.
func (call *Call) joinFollowers() (last *Call) {
	j, ok := call.request.(Joiner)
	if !ok {
		return call
	}
	call.c.mu.Lock()
	defer call.c.mu.Unlock()
	for last = call; last.follower != nil && j.Join(last.follower.request); last = last.follower {
		last.joined = true
		last.follower.resumeDeadline(last.ctx.deadline)
	}
	return last
}

// Split detaches the requests that have joined behind k. They start in the normal way when k has finished.
func (call *Call) Split() {
	call.c.mu.Lock()
	defer call.c.mu.Unlock()
	call.split()
}

// split is Split for a caller that holds mu.
func (call *Call) split() {
	for last := call; last.joined; last = last.follower {
		last.joined = false
		last.follower.deadlinePaused = call.c.s.cfg.Ordered && !last.responded
	}
}

// FailFollowers makes the requests that have arrived behind k fail without being executed, including those that are not
// parsed yet. A request calls it before Finish if its write may still take effect later: the requests behind it must
// not overtake that write.
func (call *Call) FailFollowers() {
	call.c.mu.Lock()
	defer call.c.mu.Unlock()
	call.c.failing.Store(true)
	for next := call.follower; next != nil; next = next.follower {
		next.ctx.Cancel()
	}
}

// start begins the time of a request that has waited: it has at least until deadline. The caller holds mu.
func (call *Call) resumeDeadline(deadline time.Time) {
	call.deadlinePaused = false
	if deadline.After(call.ctx.deadline) {
		call.ctx.setDeadline(deadline)
	}
}

// HasRoom tells whether there is room for an answer of n bytes. If not, the request is carried out again when there is,
// and must not be finished now: until then its answer takes no memory. It is for requests that change nothing, or whose
// n is 0.
func (call *Call) HasRoom(n int) bool {
	c := call.c
	if n == 0 || n <= smallResponse && !c.s.overSoftLimit() {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if call.reserved > 0 || call.responded || c.broken != nil {
		return true
	}
	call.size = n
	at, _ := slices.BinarySearchFunc(c.calls.deferred, call, func(a, b *Call) int { return a.number - b.number })
	if (at == 0 || n <= smallResponse) && c.reserve(call) || call.Prepaid > 0 && c.isDue(call) {
		return true
	}
	call.prepays = call.Prepaid > 0
	c.s.refund(&call.Prepaid)
	c.calls.deferred = slices.Insert(c.calls.deferred, at, call)
	call.deadlinePaused = c.s.cfg.Ordered
	call.split()
	c.retryDeferred()
	return false
}

// promise keeps room for a request's answer, if there is any. The bytes count as untaken from now on. The caller holds
// mu.
func (c *Conn) reserve(k *Call) bool {
	size, limit := c.out.size+c.calls.reserved, c.s.softOutputLimit()
	switch {
	case !c.s.cfg.Ordered && size > 0 && size+k.size > maxConnBuffer:
		return false
	case c.s.cfg.Ordered && c.isDue(k): // the answers behind this one can't go out before
		limit = max(c.s.cfg.MaxUntaken, 5*maxConnBuffer)
	}
	for all := &c.s.counters.untaken; ; {
		now := all.Load()
		if now+int64(k.size) > int64(limit) && size+k.size > c.s.fairShare(limit) {
			return false
		}
		if all.CompareAndSwap(now, now+int64(k.size)) {
			k.reserved = k.size
			c.calls.reserved += k.reserved
			return true
		}
	}
}

// isDue tells whether the client has taken all that it can, and waits for the answer to k. The caller holds mu.
func (c *Conn) isDue(k *Call) bool {
	switch {
	case c.out.buf != nil || c.out.writing != nil:
		return false
	case c.s.cfg.Ordered:
		return c.calls.list.First() == k
	default:
		return c.calls.reserved == 0
	}
}

// redeem ends the promise to a request's answer. It returns how many bytes that was, which still count as untaken. The
// caller holds mu.
func (c *Conn) unreserve(k *Call) int {
	n := k.reserved
	k.reserved = 0
	c.calls.reserved -= n
	return n
}

// again has requests carried out again for whose answers there is room now: the first ones, and small ones behind a
// large one that finds none. The caller holds mu.
func (c *Conn) retryDeferred() {
	calls := &c.calls
	for i := 0; i < len(calls.deferred); {
		k := calls.deferred[i]
		if i > 0 && k.size > smallResponse {
			i++
			continue
		}
		dead := c.broken != nil || k.responded
		due, found := c.isDue(k), !dead && c.reserve(k)
		if k.deadlinePaused && (due || found) { // the client's pause is over
			calls.lastProgress = time.Now()
			k.resumeDeadline(calls.lastProgress.Add(c.s.cfg.RequestTimeout))
			c.armTimer(k.ctx.deadline)
		}
		switch {
		case dead:
			k.ctx.Cancel()
		case !found && !(due && k.prepays):
			if due { // other connections have all the room
				c.armTimer(time.Now().Add(deferredRetryInterval))
			}
			i++
			continue
		}
		calls.deferred = slices.Delete(calls.deferred, i, i+1)
		c.s.workers.run(k)
	}
}

// Finish says that the request has been carried out: its answer may be appended. Past the deadline the answer is
// dropped. With Config.Inline, Finish does not wait for the client.
func (call *Call) Finish() { call.finish(call.request) }

func (call *Call) finish(a Answer) {
	c, s := call.c, call.c.s
	call.ctx.Cancel()
	c.mu.Lock()
	c.calls.held -= call.heldSize()
	s.counters.held.Add(-int64(call.heldSize()))
	after := call.follower
	switch {
	case call.joined:
		after = nil // it has begun
	case after == nil:
		delete(c.calls.tails, call.key)
	}
	deadline := call.ctx.deadline
	if now := time.Now(); s.cfg.Ordered && now.Before(deadline) {
		c.calls.lastProgress = now
		deadline = now.Add(s.cfg.RequestTimeout)
	}
	if after != nil {
		after.resumeDeadline(deadline)
	}
	c.respond(call, a, call.Prepaid)
	call.Prepaid = 0
	if call.reserved > 0 { // there was no answer any more
		s.counters.untaken.Add(-int64(c.unreserve(call)))
	}
	c.retryDeferred()
	c.mu.Unlock()
	putBuffer(call.kept)
	s.counters.inFlight.Add(-1)
	if after != nil {
		after.begin()
	}
	c.flushSoon(!s.cfg.Inline)
}

// arm has the timer fire when something is due, or before. The caller holds mu.
func (c *Conn) armTimer(due time.Time) {
	if !c.calls.timerAt.IsZero() && !due.Before(c.calls.timerAt) {
		return
	}
	c.calls.timerAt = due
	if c.calls.timer == nil {
		c.calls.timer = time.AfterFunc(time.Until(due), c.expire)
	} else {
		c.calls.timer.Reset(time.Until(due))
	}
}

// expire answers the requests that are overdue and ends their contexts. The requests may still be being carried out;
// their results are dropped. expire writes nothing itself. Unless Ordered, requests are overdue in the order in which
// they came, so that expire need not look at thousands each time.
func (c *Conn) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls.timerAt = time.Time{}
	now := time.Now()
	var due []*Call
	var next time.Time
	for k := c.calls.list.First(); k != nil && (c.s.cfg.Ordered || next.IsZero()); k = c.calls.list.Next(k) {
		switch {
		case k.responded || k.deadlinePaused:
		case !k.ctx.deadline.After(now):
			due = append(due, k)
			if k.follower != nil {
				k.follower.deadlinePaused = false
			}
		case next.IsZero() || k.ctx.deadline.Before(next):
			next = k.ctx.deadline
		}
	}
	if !next.IsZero() {
		c.armTimer(next)
	}
	for _, k := range due {
		k.ctx.end(context.DeadlineExceeded)
		c.respond(k, failure{k.request}, 0)
	}
	c.retryDeferred()
	if c.out.buf != nil && c.writer.Claim() {
		c.s.workers.run(flushTask{c}) // for which Close waits, as it would not for the timer's goroutine
	}
}
