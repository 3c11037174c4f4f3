package keyspace_test

import (
	"testing"
	"time"

	"github.com/distcache/distcache/internal/base/extension"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// A requestRefuser is like a proxy whose server refuses the single requests for databases other than 0.
type requestRefuser struct {
	store.Wide
	refusal  wire.Status
	requests int
}

func init() { extension.Register(func(s *requestRefuser) any { return s }) }

func (*requestRefuser) TakesRequestDB() {}

func (s *requestRefuser) Start(_ *store.Request, _ time.Time, done store.Completion) {
	s.requests++
	done.Done(store.Result{Err: s.refusal})
}

func TestRefusedRequestBecomesATransaction(t *testing.T) {
	for _, refusal := range []wire.Status{wire.UnknownRequest, wire.IDRange} {
		testutil.RunBubble(t, refusal.Error(), func(t *testing.T) {
			memory := store.NewMemory(0)
			defer memory.Close()
			s := &requestRefuser{Wide: memory, refusal: refusal}
			server, err := resp.New(resp.Config{Store: s})
			testutil.OK(t, err)
			c := fronttest.Host(t, server)()
			// The first write is a transaction anyway, because it must ask the store about notifications.
			for _, command := range []string{"SELECT 1", "SET k old", "SET k new"} {
				c.Send(command + "\r\n")
				c.Want("+OK\r\n")
			}
			c.Send("GET k\r\n")
			c.Want("$3\r\nnew\r\n")
			if s.requests != 2 {
				t.Errorf("got %d single requests, want 2", s.requests)
			}
		})
	}
}
