package raftstore

import (
	"sync/atomic"
	"testing"
	"time"
)

// A pulse tells how late this process gets the processor. Nodes that don't get it for a whole heartbeat elect one
// leader after the other, whatever the product does: on a busy machine everything in a simulation takes longer.
type pulse struct{ late atomic.Int64 }

// simTick is how often the pulse beats.
const simTick = simHeartbeat / 8

// startPulse has a pulse beat until the test ends. It has beaten for a while already.
func startPulse(t *testing.T) *pulse {
	p := new(pulse)
	end, known := make(chan struct{}), make(chan struct{})
	go func() {
		for beats := 0; ; beats++ {
			began := time.Now()
			select {
			case <-end:
				return
			case <-time.After(simTick):
			}
			// the worst of the last seconds, of which the older ones count less
			p.late.Store(max(int64(time.Since(began)-simTick), p.late.Load()*199/200))
			if beats == 50 {
				close(known)
			}
		}
	}()
	<-known
	t.Cleanup(func() { close(end) })
	return p
}

// slower is how many times as long everything should take, at most simMaxSlowdown.
func (p *pulse) slowdown() time.Duration {
	return min(simMaxSlowdown, 1+time.Duration(p.late.Load())/(simHeartbeat/2))
}

// starves tells whether nodes with heartbeats of such a length miss some, since the machine is too busy.
func (p *pulse) overloaded(slower time.Duration) bool {
	return time.Duration(p.late.Load()) > slower*simHeartbeat/2
}
