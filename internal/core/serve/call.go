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
	Longer time.Duration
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

	answered bool
	late     *[]byte // the answer, while an earlier request's answer must go out first
	after    *Call   // the next request with the same key, which waits for this one
	patient  bool    // waits for an earlier request with its key, or for its client; its own time begins after that
	joined   bool    // after is carried out together with this one
	size     int     // of the answer, once it had to have room; see HasRoom
	room     int     // bytes that are promised to the answer
	prepays  bool    // the request pays for its answer, so it needs no promise once the answer is due
	number   int     // of the request on its connection

	ilist.Links[Call] // in calls.list
}

func (k *Call) call() *Call { return k }

// calls are the requests of a connection that have been begun, under the connection's mu.
type calls struct {
	list  ilist.List[Call, *Call] // requests not answered, or whose answers wait for an earlier one, as they arrived
	tails map[uint64]*Call        // the last request with each key
	timer *time.Timer             // fires at armed: at the first deadline, or before
	armed time.Time
	ended time.Time // when a request last finished in time, or a client's pause was over; zero unless Ordered
	begun int       // requests so far
	open  int       // requests in list
	held  int       // bytes of messages that these requests keep

	waiting  []*Call // requests for whose answers there was no room, as they arrived; see HasRoom
	promised int     // bytes that are promised to answers which are to come
}

// Keep copies what a request needs of its message, joined, to memory that is the request's until it is finished. It may
// be called once, before Begin.
func (k *Call) Keep(parts ...[]byte) []byte {
	size := 0
	for _, p := range parts {
		size += len(p)
	}
	k.kept = getBuffer()
	*k.kept = slices.Grow(*k.kept, size)
	for _, p := range parts {
		*k.kept = append(*k.kept, p...)
	}
	return *k.kept
}

// heldSize returns the bytes that the request counts toward MaxHeld.
func (k *Call) heldSize() int { return len(*k.kept) + k.Overhead }

// Deadline is when the request has to be answered.
func (k *Call) Deadline() time.Time { return k.ctx.deadline }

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
		s.tooMany.Warn("request refused: too many are in flight", "limit", s.cfg.MaxRequests)
		c.Answer(failure{r})
		putBuffer(k.kept)
		return
	}
	c.shared = true

	c.mu.Lock()
	k.ctx.deadline = c.deadline().Add(k.Longer)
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
	c.arm(k.ctx.deadline)
	if calls.tails == nil {
		calls.tails = make(map[uint64]*Call)
	}
	tail := calls.tails[key]
	calls.tails[key] = k
	if tail != nil {
		tail.after, k.patient = k, s.cfg.Ordered && !tail.answered
	}
	c.mu.Unlock()
	switch {
	case tail != nil:
	case k.Batch > 0:
		c.hold(k)
	case k.Leads:
		c.release()
		c.leader = k
	default:
		k.begin()
	}
}

// MustBegin tells whether a request with this key can't be answered at once: one before it is under way, or it may have
// to wait until the answers to others are taken.
func (c *Conn) MustBegin(key uint64) bool {
	switch {
	case c.s.crowded():
		return true
	case !c.shared:
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.calls.tails[key] != nil || c.out.size >= flushSize
}

// Crowded reports whether so many responses wait for their clients that every further response needs [Call.HasRoom].
func (k *Call) Crowded() bool { return k.c.s.crowded() }

// begin has the request carried out: by a worker, or at once with Config.Inline.
func (k *Call) begin() {
	if k.c.s.cfg.Inline && !k.Waits && !(k.Leads && k.hasFollower()) {
		k.execute(false)
	} else {
		k.c.s.workers.run(k)
	}
}

// hasFollower reports whether a later request waits for k.
func (k *Call) hasFollower() bool {
	k.c.mu.Lock()
	defer k.c.mu.Unlock()
	return k.after != nil
}

// run implements task.
func (k *Call) run() { k.execute(true) }

// execute executes the request, unless it became overdue while it waited for another with its key. Other requests join
// it only on a worker, because executing several requests may block.
func (k *Call) execute(onWorker bool) {
	switch {
	case k.ctx.Err() != nil:
		k.finish(failure{k.request})
	case onWorker:
		k.request.Do(&k.gather().ctx)
	default:
		k.request.Do(&k.ctx)
	}
}

// gather has the requests that wait for this one join it, as far as they can. It returns the last of them, whose time
// is up last.
func (k *Call) gather() (last *Call) {
	j, ok := k.request.(Joiner)
	if !ok {
		return k
	}
	k.c.mu.Lock()
	defer k.c.mu.Unlock()
	for last = k; last.after != nil && j.Join(last.after.request); last = last.after {
		last.joined = true
		last.after.start(last.ctx.deadline)
	}
	return last
}

// Split detaches the requests that have joined behind k. They start in the normal way when k has finished.
func (k *Call) Split() {
	k.c.mu.Lock()
	defer k.c.mu.Unlock()
	k.split()
}

// split is Split for a caller that holds mu.
func (k *Call) split() {
	for last := k; last.joined; last = last.after {
		last.joined = false
		last.after.patient = k.c.s.cfg.Ordered && !last.answered
	}
}

// FailFollowers makes the requests that have arrived behind k fail without being executed, including those that are not
// parsed yet. A request calls it before Finish if its write may still take effect later: the requests behind it must
// not overtake that write.
func (k *Call) FailFollowers() {
	k.c.mu.Lock()
	defer k.c.mu.Unlock()
	k.c.failing.Store(true)
	for next := k.after; next != nil; next = next.after {
		next.ctx.Cancel()
	}
}

// start begins the time of a request that has waited: it has at least until deadline. The caller holds mu.
func (k *Call) start(deadline time.Time) {
	k.patient = false
	if deadline.After(k.ctx.deadline) {
		k.ctx.setDeadline(deadline)
	}
}

// HasRoom tells whether there is room for an answer of n bytes. If not, the request is carried out again when there is,
// and must not be finished now: until then its answer takes no memory. It is for requests that change nothing, or whose
// n is 0.
func (k *Call) HasRoom(n int) bool {
	c := k.c
	if n == 0 || n <= smallAnswer && !c.s.crowded() {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if k.room > 0 || k.answered || c.broken != nil {
		return true
	}
	k.size = n
	at, _ := slices.BinarySearchFunc(c.calls.waiting, k, func(a, b *Call) int { return a.number - b.number })
	if (at == 0 || n <= smallAnswer) && c.promise(k) || k.Prepaid > 0 && c.isDue(k) {
		return true
	}
	k.prepays = k.Prepaid > 0
	c.s.refund(&k.Prepaid)
	c.calls.waiting = slices.Insert(c.calls.waiting, at, k)
	k.patient = c.s.cfg.Ordered
	k.split()
	c.again()
	return false
}

// promise keeps room for a request's answer, if there is any. The bytes count as untaken from now on. The caller holds
// mu.
func (c *Conn) promise(k *Call) bool {
	size, limit := c.out.size+c.calls.promised, c.s.mostUntaken()
	switch {
	case !c.s.cfg.Ordered && size > 0 && size+k.size > maxHeld:
		return false
	case c.s.cfg.Ordered && c.isDue(k): // the answers behind this one can't go out before
		limit = max(c.s.cfg.MaxUntaken, 5*maxHeld)
	}
	for all := &c.s.counters.untaken; ; {
		now := all.Load()
		if now+int64(k.size) > int64(limit) && size+k.size > c.s.share(limit) {
			return false
		}
		if all.CompareAndSwap(now, now+int64(k.size)) {
			k.room = k.size
			c.calls.promised += k.room
			return true
		}
	}
}

// isDue tells whether the client has taken all that it can, and waits for the answer to k. The caller holds mu.
func (c *Conn) isDue(k *Call) bool {
	switch {
	case c.out.buf != nil || c.out.taken != nil:
		return false
	case c.s.cfg.Ordered:
		return c.calls.list.First() == k
	default:
		return c.calls.promised == 0
	}
}

// redeem ends the promise to a request's answer. It returns how many bytes that was, which still count as untaken. The
// caller holds mu.
func (c *Conn) redeem(k *Call) int {
	n := k.room
	k.room = 0
	c.calls.promised -= n
	return n
}

// again has requests carried out again for whose answers there is room now: the first ones, and small ones behind a
// large one that finds none. The caller holds mu.
func (c *Conn) again() {
	calls := &c.calls
	for i := 0; i < len(calls.waiting); {
		k := calls.waiting[i]
		if i > 0 && k.size > smallAnswer {
			i++
			continue
		}
		over := c.broken != nil || k.answered
		due, found := c.isDue(k), !over && c.promise(k)
		if k.patient && (due || found) { // the client's pause is over
			calls.ended = time.Now()
			k.start(calls.ended.Add(c.s.cfg.RequestTimeout))
			c.arm(k.ctx.deadline)
		}
		switch {
		case over:
			k.ctx.Cancel()
		case !found && !(due && k.prepays):
			if due { // other connections have all the room
				c.arm(time.Now().Add(roomPause))
			}
			i++
			continue
		}
		calls.waiting = slices.Delete(calls.waiting, i, i+1)
		c.s.workers.run(k)
	}
}

// Finish says that the request has been carried out: its answer may be appended. Past the deadline the answer is
// dropped. With Config.Inline, Finish does not wait for the client.
func (k *Call) Finish() { k.finish(k.request) }

func (k *Call) finish(a Answer) {
	c, s := k.c, k.c.s
	k.ctx.Cancel()
	c.mu.Lock()
	c.calls.held -= k.heldSize()
	s.counters.held.Add(-int64(k.heldSize()))
	after := k.after
	switch {
	case k.joined:
		after = nil // it has begun
	case after == nil:
		delete(c.calls.tails, k.key)
	}
	deadline := k.ctx.deadline
	if now := time.Now(); s.cfg.Ordered && now.Before(deadline) {
		c.calls.ended = now
		deadline = now.Add(s.cfg.RequestTimeout)
	}
	if after != nil {
		after.start(deadline)
	}
	c.answer(k, a, k.Prepaid)
	k.Prepaid = 0
	if k.room > 0 { // there was no answer any more
		s.counters.untaken.Add(-int64(c.redeem(k)))
	}
	c.again()
	c.mu.Unlock()
	putBuffer(k.kept)
	s.counters.inFlight.Add(-1)
	if after != nil {
		after.begin()
	}
	c.flushSoon(!s.cfg.Inline)
}

// arm has the timer fire when something is due, or before. The caller holds mu.
func (c *Conn) arm(due time.Time) {
	if !c.calls.armed.IsZero() && !due.Before(c.calls.armed) {
		return
	}
	c.calls.armed = due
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
	c.calls.armed = time.Time{}
	now := time.Now()
	var due []*Call
	var next time.Time
	for k := c.calls.list.First(); k != nil && (c.s.cfg.Ordered || next.IsZero()); k = c.calls.list.Next(k) {
		switch {
		case k.answered || k.patient:
		case !k.ctx.deadline.After(now):
			due = append(due, k)
			if k.after != nil {
				k.after.patient = false
			}
		case next.IsZero() || k.ctx.deadline.Before(next):
			next = k.ctx.deadline
		}
	}
	if !next.IsZero() {
		c.arm(next)
	}
	for _, k := range due {
		k.ctx.end(context.DeadlineExceeded)
		c.answer(k, failure{k.request}, 0)
	}
	c.again()
	if c.out.buf != nil && c.writer.Claim() {
		c.s.workers.run(rest{c}) // for which Close waits, as it would not for the timer's goroutine
	}
}
