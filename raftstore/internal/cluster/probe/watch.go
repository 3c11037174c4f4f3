package probe

import (
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/tick"
	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/replica"
)

// A Watcher periodically receives the hello responses of all members. Its methods are never called concurrently.
type Watcher interface {
	Interval() time.Duration // Interval returns how often the watcher currently wants results, or 0 for never.
	// Observe processes one round of results. It may block, and must not modify the results, which other watchers
	// share.
	Observe(Results)
}

// Watch polls the members on behalf of the given watchers until the replica stops. Whenever a watcher's interval has
// elapsed, Watch probes all members and passes the results to that watcher. Intervals can change, so Watch asks for
// them again at every leader change, and at least once per the duration pause.
func (p *Prober) Watch(n *replica.Replica, pause time.Duration, watchers []Watcher) {
	last := make([]time.Time, len(watchers))
	looking := make([]atomic.Bool, len(watchers))
	for again := true; again; {
		news := n.Raft.LeaderChanged()
		next := tick.Delay(pause)
		now := time.Now()
		var due []int
		for i, w := range watchers {
			if looking[i].Load() {
				continue
			}
			// Tolerate a slightly early tick, which would otherwise cause a second wake-up right afterwards.
			if every := w.Interval(); every > 0 && now.Sub(last[i]) >= every-min(every, pause)/16 {
				due = append(due, i)
			} else if every > 0 {
				next = min(next, every-now.Sub(last[i]))
			}
		}
		if len(due) > 0 {
			all := p.All(n.Context, n)
			for _, i := range due {
				last[i] = now
				looking[i].Store(true)
				n.Go(func() {
					defer looking[i].Store(false)
					watchers[i].Observe(all)
				})
			}
		}
		again = wait.Until(n.Context, news, time.Until(now.Add(next)))
	}
}
