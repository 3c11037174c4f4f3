package peernet

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// TestPauseIfIdle checks after which requests replication pauses, and that each event that needs replication ends the
// pause.
func TestPauseIfIdle(t *testing.T) {
	const last = 7
	idle := raft.AppendEntriesRequest{PrevLogEntry: last, LeaderCommitIndex: last}
	deposed := func(uint64) bool { return false }
	withEntry := idle
	withEntry.Entries = make([]*raft.Log, 1)
	for name, c := range map[string]struct {
		sent   raft.AppendEntriesRequest
		before func(*Transport)
		end    func(t *Transport, pipeline chan struct{}) // end is nil if replication must not pause.
	}{
		"entries":       {sent: withEntry},
		"not committed": {sent: raft.AppendEntriesRequest{PrevLogEntry: last, LeaderCommitIndex: last - 1}},
		"being stored":  {sent: idle, before: func(t *Transport) { t.Appending(last + 1) }},
		"deposed":       {sent: idle, before: func(t *Transport) { t.hooks.Leads = deposed }},
		"short lease":   {sent: idle, before: func(t *Transport) { t.hooks.Lease /= 2 }},
		"new entry":     {sent: idle, end: func(t *Transport, _ chan struct{}) { t.Appending(last + 1) }},
		"resumed":       {sent: idle, end: func(t *Transport, _ chan struct{}) { t.Resume() }},
		"closed":        {sent: idle, end: func(_ *Transport, pipeline chan struct{}) { close(pipeline) }},
		"timeout":       {sent: idle, end: func(*Transport, chan struct{}) { <-time.After(maxIdlePause) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				transport := NewTransport("n1", nil,
					Hooks{Leads: func(uint64) bool { return true }, Heartbeat: time.Second, Lease: time.Second})
				defer close(transport.done)
				transport.Appending(last)
				if c.before != nil {
					c.before(transport)
				}
				var returned atomic.Bool
				pipeline := make(chan struct{})
				go func() {
					transport.pauseIfIdle(&c.sent, pipeline)
					returned.Store(true)
				}()
				if synctest.Wait(); c.end != nil {
					if returned.Load() {
						t.Fatal("replication did not pause")
					}
					c.end(transport, pipeline)
				}
				if synctest.Wait(); !returned.Load() {
					t.Error("replication is paused")
				}
			})
		})
	}
}

// TestHeartbeatGap checks that delayed heartbeats stay close to idleHeartbeat apart, however long responses take.
func TestHeartbeatGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g idleGate
		g.pauseAt(0)
		sent := time.Now()
		for ready := time.Millisecond; ready < 2*idleHeartbeat; ready += 7 * time.Millisecond {
			<-time.After(ready)
			delay, _ := g.heartbeatDelay("n2")
			<-time.After(delay)
			if gap := time.Since(sent); gap > max(ready, idleHeartbeat+idleHeartbeat/16) {
				t.Errorf("a heartbeat that was ready after %v was sent after %v", ready, gap)
			}
			sent = time.Now()
		}
	})
}

// A loopback is a raft.StreamLayer whose dials arrive at its own Accept.
type loopback chan net.Conn

func (l loopback) Addr() net.Addr { return &net.TCPAddr{} }
func (l loopback) Close() error   { close(l); return nil }

func (l loopback) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l loopback) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	near, far := net.Pipe()
	l <- far
	return near, nil
}

// TestHeartbeatEndsPause checks that a failed or rejected heartbeat resumes replication, and a successful one does not.
// Raft steps down for a newer term only in the response to a replication request.
func TestHeartbeatEndsPause(t *testing.T) {
	network := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: make(loopback), Logger: hclog.NewNullLogger()})
	transport := NewTransport("n1", network, Hooks{})
	defer transport.Close()
	for _, c := range []struct {
		success bool
		err     error
	}{{true, nil}, {false, nil}, {true, errUnreachable}} {
		resumed := transport.idle.pauseAt(0)
		go func() { (<-network.Consumer()).RespChan <- response(c.success, c.err) }()
		_ = transport.AppendEntries("n2", "there:1", &raft.AppendEntriesRequest{}, new(raft.AppendEntriesResponse))
		got := false
		select {
		case <-resumed:
			got = true
		default:
		}
		if want := !c.success || c.err != nil; got != want {
			t.Errorf("success %v, error %v: resumed is %v", c.success, c.err, got)
		}
	}
}

func response(success bool, err error) raft.RPCResponse {
	return raft.RPCResponse{Response: &raft.AppendEntriesResponse{Success: success}, Error: err}
}
