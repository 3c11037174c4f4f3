// Package lincheck checks histories of client calls for linearizability. [Verdict] checks the calls on one key, each an
// [Op], against a model of a store with expiry. [Search] accepts any other model. A check has three possible results: a
// pass, a violation, or [Unknown]. A test counts the results in a [Tally].
package lincheck

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

// Forever is the TTL that stands for "no expiry". It is longer than any test runs.
const Forever = time.Hour

// never is the return time of a call with an unknown outcome, which may take effect at any time after it began.
const never = time.Duration(math.MaxInt64)

// An Op is one client call on one key, with its result.
type Op struct {
	Kind     wire.Op
	Value    uint64 // value that an ADD or STORE wrote, or that a GET or LOAD returned
	OK       bool   // OK is true if the write succeeded, or if the read found the key.
	Conflict bool   // Conflict is true if the write was rejected because the key exists or has another version.
	// Unknown is true if the call's outcome is unknown. A write may then have taken effect, or may do so later.
	Unknown bool
	// For a write, Timeout is the requested TTL; Forever or more means no expiry. For a LOAD, it is the remaining TTL
	// that the server returned, or 0 if unknown.
	Timeout   time.Duration
	Call, Ret time.Duration // start and return times, on a clock that all clients share
	By        string        // By names the client that made the call and the node that it used, for failure messages.

	Cond    wire.Condition // Cond is what must hold for a STORE or ERASE to succeed, such as a required version.
	Keep    bool           // Keep is true if a STORE keeps the record's existing expiry time.
	Version uint64         // version that a STORE created or a LOAD returned; 0 if unknown

	// Swap is set if a STORE returned the value that it replaced. Old is that value, or 0 if the key did not exist.
	Swap bool
	Old  uint64

	// Since and Until bound the moment from which the written value's TTL is counted. They are normally 0, which means
	// that the TTL started during the call. For a value restored from a backup, they give the period in which the
	// backup was taken.
	Since, Until time.Duration

	// Backup is set on a GET that stands for a record's presence in a backup. A backup omits an expired record without
	// waiting for its deletion, so a conditional write that began in time and is still in flight may yet succeed.
	Backup bool

	// List, if not 0, is an ID shared by the operations that were sent together in one request. Such operations have
	// the same start time and must take effect in order.
	List uint64
}

func (o Op) stores() bool { return o.Kind == wire.OpAdd || o.Kind == codec.OpStore }
func (o Op) deletes() bool {
	return o.Kind == wire.OpRemove || o.Kind == codec.OpErase || o.Kind == codec.OpClear
}
func (o Op) reads() bool { return o.Kind == wire.OpGet || o.Kind == codec.OpLoad }

func (o Op) String() string {
	name := map[wire.Op]string{wire.OpAdd: "ADD", wire.OpRemove: "REMOVE", wire.OpGet: "GET",
		wire.OpHave: "HAVE", codec.OpStore: "STORE", codec.OpErase: "ERASE", codec.OpLoad: "LOAD",
		codec.OpClear: "CLEAR"}[o.Kind]
	end, out := o.Ret.Round(10*time.Microsecond).String(), "no"
	switch {
	case o.Unknown:
		out = "?"
		if o.Ret == never {
			end = "…"
		}
	case o.OK:
		out = "ok"
	case o.Conflict:
		out = "conflict"
	}
	s := fmt.Sprintf("%v–%s %s %s", o.Call.Round(10*time.Microsecond), end, o.By, name)
	if o.stores() || o.reads() && o.OK {
		s += fmt.Sprintf(" #%d", o.Value)
	}
	if o.Version > 0 {
		s += fmt.Sprintf(" version %d", o.Version)
	}
	if o.stores() || o.Kind == codec.OpLoad && o.OK {
		s += " for " + o.Timeout.String()
	}
	if o.Until > 0 {
		s += fmt.Sprintf(" since %v–%v", o.Since.Round(10*time.Microsecond), o.Until.Round(10*time.Microsecond))
	}
	if o.Keep {
		s += " or the existing TTL"
	}
	if o.Swap && o.OK {
		s += fmt.Sprintf(" replacing #%d", o.Old)
	}
	if o.Cond.If != wire.Always {
		s += " if " + map[wire.If]string{wire.IfAbsent: "absent", wire.IfPresent: "present",
			wire.IfVersion: fmt.Sprintf("version %d", o.Cond.Version)}[o.Cond.If]
	}
	return s + " " + out
}

// A tolerance says how far a checker lets a store deviate from exact expiry times.
type tolerance struct {
	early        time.Duration // how long before its expiry a key may disappear
	late         time.Duration // how long after its expiry a key may still be returned
	lost         bool          // If true, a key may disappear at any time.
	neverExpires bool          // If true, a key may be returned at any time after its expiry.
}

// A checker is the sequential model of one key. The key expires after its TTL, counted from the instant at which its
// write took effect.
type checker struct {
	tolerance
	ops []Op // the calls to check, sorted by start time
}

// A state is the state of the sequential model of one key, after some of the history's calls have been applied.
type state struct {
	item
	// The field listed is a bitmap: bit i is set once call i of the history has been applied. It is used to check that
	// operations sent together in one request take effect in order. Other calls are not tracked.
	listed string

	// afterOptional is true if the call that led to this state had an unknown outcome, and so may never have taken
	// effect. The field previous then holds the key's content before that call.
	afterOptional bool
	previous      item

	finished bool // finished is true once every call with a known outcome has taken effect.
}

// An item is the model's content of a key: the latest stored value, which may since have expired.
type item struct {
	// storedBy is the history index of the ADD or STORE call that wrote the value, or -1 if the key is absent.
	storedBy   int
	expiryFrom int    // index of the call that set the expiry time
	version    uint64 // the version of the stored value, or 0 if no client has seen it
}

var none = item{storedBy: -1, expiryFrom: -1}

// optional reports whether the operation o may never have taken effect: its outcome is unknown, and no other operation
// saw its effect. The function prepare marks such an operation with an infinite return time, so prepare must run first.
func (o Op) optional() bool { return o.Ret == never }

// prepare readies a history for the linearizability search. It sorts the calls by start time, and drops the reads that
// got no response.
//
// It also sets the return time of each write with an unknown outcome. If another call saw the written value, the write
// must have taken effect before that call returned. Otherwise its return time is infinite (the constant never).
func prepare(ops []Op) []Op {
	seen := map[uint64]time.Duration{}
	for _, o := range ops {
		value := o.Value
		if o.Swap {
			value = o.Old
		} else if !o.reads() {
			continue
		}
		if t, ok := seen[value]; o.OK && (!ok || o.Ret < t) {
			seen[value] = o.Ret
		}
	}
	var kept []Op
	for _, o := range ops {
		if o.Unknown && !o.stores() && !o.deletes() {
			continue
		}
		if o.Unknown {
			o.Ret = never
			// The outcome of this write is unknown. But if another call read its value, the write took effect before
			// that call returned. A write that restores a backup is an exception, because its value also existed
			// earlier.
			if t, ok := seen[o.Value]; ok && o.stores() && o.Until == 0 {
				o.Ret = max(t, o.Call)
			}
		}
		kept = append(kept, o)
	}
	slices.SortStableFunc(kept, func(a, b Op) int { return cmp.Compare(a.Call, b.Call) })
	return kept
}

// check searches for a linearization of ops, and returns OK, NotLinearizable or Unknown.
func check(ops []Op, b tolerance) string {
	c := &checker{tolerance: b, ops: prepare(ops)}
	var spans []Span
	var end time.Duration
	for _, o := range c.ops {
		spans = append(spans, Span{o.Call, o.Ret})
		if !o.optional() {
			end = max(end, o.Ret)
		}
	}
	// Append a dummy call that marks the end of the history. The Porcupine library must find a position for every call.
	// A call that never took effect can be positioned after this marker, where it changes nothing.
	spans = append(spans, Span{end + 1, end + 1})
	return Search(spans, state{item: none, listed: string(make([]byte, len(ops)/8+1))}, c.next)
}

// next returns the model states that can result from applying call i in state s.
//
// Each call with an unknown outcome would double the search space, because it may or may not have taken effect. So next
// lets such a call take effect only directly before a call whose result depends on it. This misses no valid order,
// because at any other position the call could be postponed or dropped.
func (c *checker) next(s state, i int) (states []state) {
	if s.finished || i == len(c.ops) {
		return []state{{finished: true}}
	}
	if c.waits(s, i) {
		return nil
	}
	o, listed := c.ops[i], s.listed
	if o.List != 0 {
		bits := []byte(listed)
		bits[i/8] |= 1 << (i % 8)
		listed = string(bits)
	}
	// If the outcome of the preceding call is unknown, compute what call i would produce had that call not taken
	// effect. A result that is possible either way does not need the preceding call, and is skipped below.
	var without []item
	if s.afterOptional {
		without = c.outcomes(s.previous, i)
	}
	for _, x := range c.outcomes(s.item, i) {
		switch {
		case slices.Contains(without, x), x == s.item && slices.Contains(without, s.previous):
		case !o.optional():
			states = append(states, state{item: x, listed: listed})
		case x != s.item:
			states = append(states, state{item: x, listed: listed, afterOptional: true, previous: s.item})
		}
	}
	return states
}

// outcomes returns the possible contents of the key after call i of the history, given that the key held x before the
// call.
func (c *checker) outcomes(x item, i int) (items []item) {
	if y, ok := c.step(x, i); ok {
		items = append(items, y)
	}
	if y, ok := c.stepKeepTTL(x, i); ok {
		items = append(items, y)
	}
	return items
}

// since returns the earliest and the latest time from which the TTL of the write o can be counted.
func (o Op) since() (from, to time.Duration) {
	if o.Until > 0 {
		return o.Since, o.Until
	}
	return o.Call, o.Ret
}

// mayExist reports whether the stored value x might not have expired yet when the call o takes effect.
func (c *checker) mayExist(x item, o Op) bool {
	if x.storedBy < 0 {
		return false
	}
	_, since := c.ops[x.expiryFrom].since()
	return c.neverExpires || since == never || o.Call <= since+c.ops[x.expiryFrom].Timeout+c.late
}

// mayBeGone reports whether the stored value x can be absent or expired when the call o takes effect.
func (c *checker) mayBeGone(x item, o Op) bool {
	if x.storedBy < 0 || c.lost || o.Ret == never {
		return true
	}
	since, _ := c.ops[x.expiryFrom].since()
	return o.Ret >= since+c.ops[x.expiryFrom].Timeout-c.early
}

// waits reports whether call i of the history must be postponed in model state s. Operations that were sent together
// take effect in order, so a call must wait until the earlier ones have been applied.
func (c *checker) waits(s state, i int) bool {
	o := c.ops[i]
	for j := i - 1; o.List != 0 && j >= 0 && c.ops[j].Call == o.Call; j-- {
		if c.ops[j].List == o.List && !c.ops[j].Unknown && s.listed[j/8]&(1<<(j%8)) == 0 {
			return true
		}
	}
	return false
}

// step applies call i of the history to x, the modeled content of a key. It returns the new content, and whether the
// call's recorded result is possible for x. A call with an unknown outcome is treated as successful. For a STORE that
// keeps the key's expiry time, see stepKeepTTL.
func (c *checker) step(x item, i int) (item, bool) {
	o := c.ops[i]
	there, gone := c.mayExist(x, o), c.mayBeGone(x, o)
	switch o.Kind {
	case wire.OpAdd:
		if o.OK || o.Unknown {
			return item{storedBy: i, expiryFrom: i}, gone
		}
		// A failed ADD leaves the key unchanged. A conflict is possible only if the key exists. Any other failure means
		// that the store was full, which is always possible.
		return x, there || !o.Conflict
	case wire.OpRemove:
		if o.OK || o.Unknown {
			return none, there
		}
		return none, gone
	case wire.OpGet:
		if o.OK {
			return x, there && c.ops[x.storedBy].Value == o.Value
		}
		if o.Backup {
			return x, gone
		}
	case wire.OpHave:
		if o.OK {
			return x, there
		}
	case codec.OpClear:
		return none, o.OK || o.Unknown
	default:
		return c.stepRecord(x, i, there, gone)
	}
	return none, gone
}

// verdicts is used to classify a history that is not linearizable. Each entry names a kind of violation, and has a
// function that makes the check tolerate that kind. If the history then passes, that kind is the cause.
var verdicts = []struct {
	what string
	with func(*tolerance, []Op)
}{
	{"expired returned", func(b *tolerance, _ []Op) { b.neverExpires = true }},
	{"session lost", func(b *tolerance, _ []Op) { b.lost = true }},
	// Tolerate stale reads by pretending that every read began at time 0, so that it may return any earlier value.
	{"stale read", func(_ *tolerance, ops []Op) {
		for i, o := range ops {
			if o.reads() || o.Kind == wire.OpHave {
				ops[i].Call = 0
			}
		}
	}},
}

// Verdict checks the operations on one key for linearizability. It returns [OK], [Unknown], or the name of the
// violation. Two parameters allow for inexact expiry: "early" is how long before its expiry time the key may disappear,
// and "late" is how long after that time it may still be returned.
func Verdict(ops []Op, early, late time.Duration) string {
	b := tolerance{early: early, late: late}
	if verdict := check(ops, b); verdict != NotLinearizable {
		return verdict
	}
	for _, v := range verdicts {
		b, ops := b, slices.Clone(ops)
		v.with(&b, ops)
		if check(ops, b) == OK {
			return v.what
		}
	}
	return NotLinearizable
}

// FormatHistory formats the calls on one key for a failure message, one call per line.
func FormatHistory(ops []Op) string {
	var b strings.Builder
	for _, o := range prepare(ops) {
		fmt.Fprintf(&b, "\n\t\t%s", o)
	}
	return b.String()
}
