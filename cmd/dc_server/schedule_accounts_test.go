package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/distcache/distcache/internal/test/lincheck"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/store"
)

// scheduleTransferClients is the number of clients that run multi-key transactions (bank transfers). They use a
// separate database from the other clients.
const scheduleTransferClients = 2

// runTransferClient simulates a bank client until ctx is done: it moves money between accounts and checks the balances.
// If a server dies during a transfer, the client library retries the transfer, which must take effect exactly once.
func (h *history) runTransferClient(ctx context.Context, number uint64) {
	rng := rand.New(rand.NewPCG(h.seed, 1000+number))
	var conns []*client.Client
	for _, s := range h.servers {
		c, err := client.New(s.Listen.String(), client.WithTimeout(3*time.Second))
		if err != nil {
			panic(err) // the server's own address is always valid
		}
		defer c.Close()
		conns = append(conns, c)
	}
	for ctx.Err() == nil {
		<-time.After(time.Duration(1+rng.IntN(40)) * time.Millisecond)
		to, does := rng.IntN(len(conns)), h.accounts.Move
		if rng.IntN(3) == 0 {
			does = func(ctx context.Context, s store.Keyspace, _ *rand.Rand) error {
				return h.accounts.CheckSum(ctx, s)
			}
		}
		h.calls.RLock()
		err := does(context.Background(), conns[to], rng)
		h.calls.RUnlock()
		if errors.Is(err, lincheck.ErrAccounts) {
			h.mu.Lock()
			h.violations = append(h.violations, fmt.Sprintf("%s: %v", h.servers[to].Name, err))
			h.mu.Unlock()
		}
	}
}
