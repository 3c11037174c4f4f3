package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/lincheck"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// withStep lists the faults that can be combined with the fault "step". Faults that stop nodes are excluded: while the
// log time is ahead, no wall clock tells a restarted node how long it was down, so data may expire late.
var withStep = []string{"step", "cut", "oneway", "refuse", "delay", "drop", "transfer", "hasten", "lease", "hang",
	"join", "clear", "flush", "compact", "proxy-cut", "proxy-delay", "proxy-suspend"}

// clocksJump reports whether this run has a fault that moves all clocks.
func (s *sim) clocksJump() bool { return s.hasFault("weeks") || s.hasFault("step") }

// step sets all wall clocks ahead by some hours, and corrects them soon afterwards. If the leader notices the step, all
// data with a TTL expire, and the log time stays ahead of the clocks.
func (s *sim) step() {
	set := func(ahead time.Duration) {
		s.logf("all clocks are ahead by %s", ahead)
		for _, n := range s.nodes {
			n.skew.Store(int64(ahead))
		}
	}
	o := lincheck.Op{Kind: codec.OpClear, Call: s.now(), Unknown: true, By: "time"}
	set(time.Duration(1+s.rng.IntN(18)) * time.Hour)
	s.history.recordGlobal(func(int) (lincheck.Op, bool) { return o, true })
	s.later(s.slowdown*simTiming(time.Millisecond).replica.Clock+s.randomDuration(), func() { set(0) })
}

// checkDeadlines checks that each member keeps a client's deadline exactly, once the leader has noticed that the fault
// "step" is over.
func (s *sim) checkDeadlines() {
	if !s.hasFault("step") {
		return
	}
	const ttl = time.Minute
	name := store.Name{DB: 13, Key: "deadline"}
	keepsDeadline := func(ctx context.Context, p *process) error {
		deadline := time.Now().Add(ttl)
		_, err := p.Commit(ctx, []wire.Part{{Do: wire.DoStore, DB: name.DB, Key: []byte(name.Key),
			Record: wire.Record{Timeout: ttl, ExpiresAt: deadline.UnixMilli(), ExactExpiry: true}}})
		if err != nil {
			return err
		}
		records, err := p.Read(ctx, []store.Name{name}, store.Roots)
		if err != nil {
			return err
		}
		off, left := records[0].ExpiresAt-deadline.UnixMilli(), records[0].Timeout
		if off != 0 || (left-time.Until(deadline)).Abs() > time.Second {
			return fmt.Errorf("the deadline is off by %d ms, and the TTL is %v", off, left)
		}
		return nil
	}
	for _, n := range s.members() {
		if !s.must("wrong deadline", n, keepsDeadline) {
			return
		}
	}
}
