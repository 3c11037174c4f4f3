package raftstore

import (
	"context"
	"encoding/json"
	"runtime"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/monitoring/hot"
	"github.com/distcache/distcache/internal/monitoring/inspect"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/state"
)

// inspectWait is how long an inspector waits for the leader, or for the late report of a member. It includes the time
// for which the member waits for its proxies.
const inspectWait = hot.ProxyWait + time.Second

var _ inspect.Inspector = storeExtension{}

func (s storeExtension) WalkSizes(ctx context.Context, db uint8, prefix []byte, visit func([]byte, int64)) error {
	leaderCtx, cancel := context.WithTimeout(ctx, inspectWait)
	defer cancel()
	n, now, err := s.upToDateNode(leaderCtx)
	if err != nil {
		return err
	}
	for cursor := uint64(0); ctx.Err() == nil; {
		cursor, err = n.State.ScanSizes(state.Database(db), cursor, inspect.WalkStep, prefix, now, visit)
		if err != nil || cursor == 0 {
			return err
		}
		runtime.Gosched() // Let clients' requests have the CPU first.
	}
	return ctx.Err()
}

func (s storeExtension) Counter() *hot.Counter { return &s.requests }

// Hot needs no quorum. It names the members that do not respond in Report.Missing.
func (s storeExtension) Hot(ctx context.Context, q hot.Query) (hot.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, q.Duration+inspectWait)
	defer cancel()
	n := s.node.Load()
	members := n.Raft.Members()
	reports := make([]hot.Report, len(members))
	var wg sync.WaitGroup
	for at, m := range members {
		if m.ID == n.ID {
			continue
		}
		wg.Go(func() {
			if s.peers.Call(ctx, n.Raft.Peer(m), peerrpc.OpHot, q, &reports[at]) != nil {
				reports[at] = hot.Report{Missing: []string{m.ID.Name()}}
			}
		})
	}
	own, err := s.requests.Sample(ctx, q)
	wg.Wait()
	return hot.Merge(append(reports, own)), err
}

// sampleForPeer handles the request peerrpc.OpHot.
func (s *Store) sampleForPeer(ctx context.Context, payload []byte) (hot.Report, error) {
	var q hot.Query
	if err := json.Unmarshal(payload, &q); err != nil {
		return hot.Report{}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)() // A sample must not delay Close.
	return s.requests.Sample(ctx, q)
}
