package raftstore

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/distcache/distcache/internal/testkit/lincheck"
)

// simAccountClients are clients that change several records at once. They have a database of their own, as other clients delete
// all records of the first.
const simAccountClients = 4

// mover moves amounts between accounts, and counts, until ctx ends, through all nodes.
func (s *sim) accountClient(ctx context.Context, number int) {
	rng := rand.New(rand.NewPCG(s.seed, uint64(1000+number)))
	for ctx.Err() == nil {
		time.Sleep(time.Duration(rng.IntN(8)) * time.Millisecond)
		p := s.nodes[rng.IntN(len(s.nodes))].running()
		if p == nil {
			continue
		}
		call, cancel := context.WithTimeout(context.Background(), simCallTimeout)
		switch rng.IntN(5) {
		case 0:
			s.recordAccountResult(p, s.accounts.CheckSum(call, p))
		case 1, 2:
			s.recordAccountResult(p, s.accounts.Move(call, p, rng))
		default:
			s.recordAccountResult(p, s.incrementCounter(call, p))
		}
		cancel()
	}
}

// counted notes what a call on accounts has come to.
func (s *sim) recordAccountResult(p *process, err error) {
	s.calls.Add(1)
	if errors.Is(err, lincheck.ErrAccounts) {
		s.fail("not linearizable", "%s: %v", p.who, err)
	} else if err == nil {
		s.answered.Add(1)
	}
}

// checkAccounts reads all accounts through each node.
func (s *sim) checkAccounts() {
	for _, n := range s.members() {
		if p := n.running(); p != nil {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			s.recordAccountResult(p, s.accounts.CheckSum(ctx, p))
			cancel()
		}
	}
}
