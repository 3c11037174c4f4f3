// Package lincheck checks histories of client calls for linearizability. [Verdict] checks the calls on one session or
// record, each an [Op], against a model of a store with expiry. [Search] takes any other model. A check has three
// results: a pass, a violation, or [Unknown]. A test counts them in a [Tally].
package lincheck

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/wire"
)

// Forever is the timeout of a record without an expiry, and more than a test takes.
const Forever = time.Hour

// never is when a call ends whose outcome is not known: its effect may come at any time after it began.
const never = time.Duration(math.MaxInt64)

// An Op is one call of a client, on one id.
type Op struct {
	Kind      wire.Op
	Value     uint64        // that an ADD or a STORE stored, or a GET or a LOAD returned
	OK        bool          // ADD, STORE: stored; REMOVE, ERASE: removed; GET, HAVE, LOAD: it is there
	Conflict  bool          // not carried out, since it is there, or is there with another version
	Unknown   bool          // a write that may have been carried out, or will be
	Timeout   time.Duration // from Forever on: none; of a LOAD what was left, 0: not known
	Call, Ret time.Duration // when it began and ended, by one clock for all
	By        string        // client and node

	Cond    wire.Condition // of a STORE or an ERASE
	Keep    bool           // a STORE left the expiry as it was
	Version uint64         // that a STORE made, or a LOAD returned; 0: not known

	// Swap says that a STORE returned the value that it replaced, Old; 0: there was none.
	Swap bool
	Old  uint64

	// Since and Until, unless both are 0, are from when Timeout may count: otherwise from a moment between Call and
	// Ret. So a backup that is restored is a STORE of what it had when it was made.
	Since, Until time.Duration

	// List, if not 0, is the same in calls that were made together, with one Call, and take effect in their order.
	List uint64
}

func (o Op) stores() bool { return o.Kind == wire.OpAdd || o.Kind == wire.OpStore }
func (o Op) deletes() bool {
	return o.Kind == wire.OpRemove || o.Kind == wire.OpErase || o.Kind == wire.OpClear
}
func (o Op) reads() bool { return o.Kind == wire.OpGet || o.Kind == wire.OpLoad }

func (o Op) String() string {
	name := map[wire.Op]string{wire.OpAdd: "ADD", wire.OpRemove: "REMOVE", wire.OpGet: "GET",
		wire.OpHave: "HAVE", wire.OpStore: "STORE", wire.OpErase: "ERASE", wire.OpLoad: "LOAD",
		wire.OpClear: "CLEAR"}[o.Kind]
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
		out = "there"
	}
	s := fmt.Sprintf("%v–%s %s %s", o.Call.Round(10*time.Microsecond), end, o.By, name)
	if o.stores() || o.reads() && o.OK {
		s += fmt.Sprintf(" #%d", o.Value)
	}
	if o.Version > 0 {
		s += fmt.Sprintf(" version %d", o.Version)
	}
	if o.stores() || o.Kind == wire.OpLoad && o.OK {
		s += " for " + o.Timeout.String()
	}
	if o.Until > 0 {
		s += fmt.Sprintf(" since %v–%v", o.Since.Round(10*time.Microsecond), o.Until.Round(10*time.Microsecond))
	}
	if o.Keep {
		s += " or as long as before"
	}
	if o.Swap && o.OK {
		s += fmt.Sprintf(" for #%d", o.Old)
	}
	if o.Cond.If != wire.Always {
		s += " if " + map[wire.If]string{wire.IfAbsent: "absent", wire.IfPresent: "present",
			wire.IfVersion: fmt.Sprintf("version %d", o.Cond.Version)}[o.Cond.If]
	}
	return s + " " + out
}

// bounds are what a checker lets pass.
type tolerance struct {
	early        time.Duration // by so much a session may end before its end
	late         time.Duration // for so long after its end a session may be returned
	lost         bool          // a session may end at any time
	neverExpires bool          // a session may be returned at any time after its end
}

// A checker is the sequential model of one id. A session expires after its timeout, counted from the instant at which
// its ADD took effect.
type checker struct {
	tolerance
	ops []Op // sorted by Call
}

// A state is the model's state after some of the calls.
type state struct {
	item
	listed string // a bitmap of the calls with a List that have taken effect

	// If the last call was optional, afterOptional is set and previous is the item before that call.
	afterOptional bool
	previous      item

	finished bool // every call with a known outcome has taken effect
}

// An item is the session or the record that is there, or was until it expired.
type item struct {
	storedBy   int    // the ADD or STORE that stored it, -1 for none
	expiryFrom int    // the one from which its expiry is
	version    uint64 // 0 if nobody has heard of it
}

var none = item{storedBy: -1, expiryFrom: -1}

// optional reports whether a prepared call may take effect at any time after it began, or never.
func (o Op) optional() bool { return o.Ret == never }

// prepare sorts the calls, and leaves out those that say nothing. An ADD or a STORE of unknown outcome that was seen
// had its effect before.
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
			if t, ok := seen[o.Value]; ok && o.stores() && o.Until == 0 { // what was restored was there before
				o.Ret = max(t, o.Call)
			}
		}
		kept = append(kept, o)
	}
	slices.SortStableFunc(kept, func(a, b Op) int { return cmp.Compare(a.Call, b.Call) })
	return kept
}

// check searches for a linearization of ops.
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
	// Porcupine orders every call. The optional calls that never took effect go after this final marker.
	spans = append(spans, Span{end + 1, end + 1})
	return Search(spans, state{item: none, listed: string(make([]byte, len(ops)/8+1))}, c.next)
}

// next returns the states that call i can lead to from s.
//
// Each optional call would double the search space, so next accepts one only directly before a call that depends on
// it. That loses no linearization: in any other place, the optional call can be postponed or left out.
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
	var without []item // the outcomes if the optional call had not taken effect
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

// outcomes returns the items that call i can leave in place of x.
func (c *checker) outcomes(x item, i int) (items []item) {
	if y, ok := c.step(x, i); ok {
		items = append(items, y)
	}
	if y, ok := c.stepKeepTTL(x, i); ok {
		items = append(items, y)
	}
	return items
}

// since is from when the timeout of an ADD or a STORE counts: a moment between the two.
func (o Op) since() (from, to time.Duration) {
	if o.Until > 0 {
		return o.Since, o.Until
	}
	return o.Call, o.Ret
}

// there tells whether the item may be there for a call, gone whether it may have ended.
func (c *checker) mayExist(x item, o Op) bool {
	if x.storedBy < 0 {
		return false
	}
	_, since := c.ops[x.expiryFrom].since()
	return c.neverExpires || since == never || o.Call <= since+c.ops[x.expiryFrom].Timeout+c.late
}

func (c *checker) mayBeGone(x item, o Op) bool {
	if x.storedBy < 0 || c.lost || o.Ret == never {
		return true
	}
	since, _ := c.ops[x.expiryFrom].since()
	return o.Ret >= since+c.ops[x.expiryFrom].Timeout-c.early
}

// waits tells whether a call comes behind another of its list that has not had its effect yet.
func (c *checker) waits(s state, i int) bool {
	o := c.ops[i]
	for j := i - 1; o.List != 0 && j >= 0 && c.ops[j].Call == o.Call; j-- {
		if c.ops[j].List == o.List && !c.ops[j].Unknown && s.listed[j/8]&(1<<(j%8)) == 0 {
			return true
		}
	}
	return false
}

// step is what is there after a call had its effect; false when it could not have had the one that it had. Of one whose
// outcome is unknown only that is of interest which changes something. Keep is about a STORE that does not.
func (c *checker) step(x item, i int) (item, bool) {
	o := c.ops[i]
	there, gone := c.mayExist(x, o), c.mayBeGone(x, o)
	switch o.Kind {
	case wire.OpAdd:
		if o.OK || o.Unknown {
			return item{storedBy: i, expiryFrom: i}, gone
		}
		return x, there || !o.Conflict // there was no room
	case wire.OpRemove:
		if o.OK || o.Unknown {
			return none, there
		}
		return none, gone
	case wire.OpGet:
		if o.OK {
			return x, there && c.ops[x.storedBy].Value == o.Value
		}
	case wire.OpHave:
		if o.OK {
			return x, there
		}
	case wire.OpClear:
		return none, o.OK || o.Unknown
	default:
		return c.stepRecord(x, i, there, gone)
	}
	return none, gone
}

// verdicts are what may be wrong with calls that are not linearizable, each with what would make them right.
var verdicts = []struct {
	what string
	with func(*tolerance, []Op)
}{
	{"expired returned", func(b *tolerance, _ []Op) { b.neverExpires = true }},
	{"session lost", func(b *tolerance, _ []Op) { b.lost = true }},
	{"stale read", func(_ *tolerance, ops []Op) { // each may have had its effect before it was called
		for i, o := range ops {
			if o.reads() || o.Kind == wire.OpHave {
				ops[i].Call = 0
			}
		}
	}},
}

// Verdict checks the calls on one id. It returns [OK], [Unknown], or the name of the violation. A session may expire
// up to early before its timeout, and may be returned up to late after its timeout.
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

// Story is the calls on an id, one a line.
func FormatHistory(ops []Op) string {
	var b strings.Builder
	for _, o := range prepare(ops) {
		fmt.Fprintf(&b, "\n\t\t%s", o)
	}
	return b.String()
}
