package main

import (
	"context"
	"time"

	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/raftstore"
)

// quorumPoll is how often a stopping node checks whether a majority of its cluster is still reachable.
const quorumPoll = 50 * time.Millisecond

// hurryWithoutQuorum shortens the shutdown if the other nodes are stopping too. The proxies' requests would then wait
// here until their timeout, and delay the restart. So once the quorum is lost, it closes the connections of distcache's
// own protocol, and the proxies retry their requests when the nodes are back.
//
// The returned channel is closed when the quorum is lost. The function cancel ends the watch, and waits for its end.
func (s *service) hurryWithoutQuorum() (lost <-chan struct{}, cancel func()) {
	node, isDurable := s.back.store.(*raftstore.Store)
	if !isDurable {
		return nil, func() {}
	}
	ctx, stop := context.WithCancel(context.Background())
	quorumLost, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for range wait.Ticks(ctx, quorumPoll) {
			members, err := node.Members(ctx)
			if err == nil && lacksQuorum(members) {
				s.log.Info("most nodes are unreachable: stopping without waiting for the proxies' requests")
				close(quorumLost)
				s.clients.Distcache.Close()
				return
			}
		}
	}()
	return quorumLost, func() {
		stop()
		<-done
	}
}

// lacksQuorum reports whether unreachable voters leave the cluster without a majority.
func lacksQuorum(members []raftstore.Member) bool {
	var voters, unreachable int
	for _, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		if m.Role == raftstore.RoleUnreachable {
			unreachable++
		}
	}
	return unreachable > 0 && voters-unreachable <= voters/2
}

// stepDown transfers the leadership, if this node has it. It stops waiting when quorumLost is closed. A transfer that
// has begun cannot be canceled, and then ends when the store is closed.
func (s *service) stepDown(quorumLost <-chan struct{}) {
	ctx, cancel := context.WithTimeout(context.Background(), stepdownTimeout)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- s.back.stepdown(ctx) }()
	select {
	case err := <-result:
		if err != nil {
			s.log.Warn("leadership transfer failed; stopping anyway", "error", err)
		}
	case <-quorumLost:
	}
}
