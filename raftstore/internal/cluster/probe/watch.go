package probe

import (
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/replica"
)

// A Watcher goes by what the other members say of themselves again and again. One of its functions is called at a time.
type Watcher interface {
	Interval() time.Duration // how often it wants to hear them now; 0: not at all
	Observe(Results)         // may take long; others look at the same ones
}

// Watch asks the other members whenever a watcher wants to hear them, until the replica stops. It looks at the
// watchers' wishes again after a pause, and when another node leads.
func (p *Prober) Watch(n *replica.Replica, pause time.Duration, watchers []Watcher) {
	last := make([]time.Time, len(watchers))
	looking := make([]atomic.Bool, len(watchers))
	for again := true; again; {
		news, next, now := n.Raft.LeaderChanged(), pause, time.Now()
		var due []int
		for i, w := range watchers {
			if looking[i].Load() {
				continue
			}
			if every := w.Interval(); every > 0 && now.Sub(last[i]) >= every {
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
		again = wait.Until(n.Context, news, next)
	}
}
