package keyspace_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/routing/forward"
	"github.com/distcache/distcache/internal/routing/resend"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file tests the engine's part in the invariants of package forward.

// TestUnknownOutcomeIsNotDeclined applies the leader's commit, but reports an error to the leader. If the leader then
// declined the request, the sender would execute the command a second time.
func TestUnknownOutcomeIsNotDeclined(t *testing.T) {
	for _, failure := range []error{wire.Disconnected, context.DeadlineExceeded, errors.New("unexpected error")} {
		testutil.RunBubble(t, failure.Error(), func(t *testing.T) {
			c := newFakeCluster(t)
			c.leaderStore.commit = func(ctx context.Context, parts []wire.Part) (uint64, error) {
				_, err := c.Commit(ctx, parts)
				testutil.OK(t, err)
				return 0, failure
			}
			if err := c.newSender().Do(t.Context(), c.forwardable(incrementK)); err != wire.Disconnected {
				t.Errorf("got %v, want an unknown outcome", err)
			}
			c.leaderStore.wantK(t, "1")
		})
	}
}

// TestRefusedCommitIsDeclined checks that the sender executes a command whose commit at the leader had no effect.
func TestRefusedCommitIsDeclined(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := newFakeCluster(t)
		c.leaderStore.commit = func(context.Context, []wire.Part) (uint64, error) { return 0, forward.ErrReplyRefused }
		testutil.OK(t, c.newSender().Do(t.Context(), c.forwardable(incrementK)))
		c.leaderStore.wantK(t, "1")
		if len(c.requests) != 1 {
			t.Errorf("%d requests were forwarded, want 1", len(c.requests))
		}
	})
}

// TestWritesThatCancelOutStoreTheirReplies lets one sender create a record and another sender delete it, like a push
// and a pop, in one batch. Without a stored reply, SETTLE would cancel the push after the pop has returned its element.
func TestWritesThatCancelOutStoreTheirReplies(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := newFakeCluster(t)
		c.leaderStore.hideNotifications() // They alone would make the batch commit.
		create := c.forwardable(incrementK)
		remove := c.forwardable(func(tx *keyspace.Tx) error { return tx.Put(name("k"), nil) })
		unlock := lockK(t, c.leader)
		var senders sync.WaitGroup
		for _, txn := range []*keyspace.Txn{create, remove} {
			senders.Go(func() { testutil.OK(t, c.newSender().Do(t.Context(), txn)) })
			synctest.Wait()
		}
		unlock()
		senders.Wait()
		c.leaderStore.wantK(t, "none")
		if len(c.replies) != 2 {
			t.Errorf("%d replies were stored, want 2", len(c.replies))
		}
	})
}

// TestClientsDoNotShareARequest checks that a command is never forwarded under the identity of the client before it.
// The second client may write the key "k", but its command also writes to a database that only the first may use.
func TestClientsDoNotShareARequest(t *testing.T) {
	inOneChain := func(t *testing.T, e *keyspace.Engine, txns ...*keyspace.Txn) []error {
		return e.DoChain(t.Context(), txns[0], txns[1:], func(_ *keyspace.Tx, i int) *keyspace.Txn {
			if i+1 == len(txns) {
				return nil
			}
			return txns[i+1]
		})
	}
	for kind, execute := range map[string]func(*testing.T, *keyspace.Engine, ...*keyspace.Txn) []error{
		"batch": inOneBatch, "chain": inOneChain,
	} {
		testutil.RunBubble(t, kind, func(t *testing.T) {
			c := newFakeCluster(t)
			client := clientsWithRules(t, map[string]access.Rule{"blog": {Write: access.Grant{Databases: []int{1}}}})
			write := func(tx *keyspace.Tx) error { return add(tx, store.Name{DB: 2, Key: "orders"}, 1) }
			allowed, forbidden := c.forwardable(write), c.forwardable(write)
			allowed.Client, forbidden.Client = client("shop"), client("blog")
			got := execute(t, c.newSender(), allowed, forbidden)
			if want := []error{nil, wire.Denied}; !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		})
	}
}

// TestEachReplyHasItsOwnKey checks that only the key of its own request decrypts a stored reply.
func TestEachReplyHasItsOwnKey(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := newFakeCluster(t)
		first, second := c.newSender(), c.newSender()
		for _, sender := range []*keyspace.Engine{first, first, second} {
			testutil.OK(t, sender.Do(t.Context(), c.forwardable(incrementK)))
		}
		if len(c.replies) != 3 {
			t.Fatalf("%d replies were stored, want 3", len(c.replies))
		}
		for i, reply := range c.replies {
			if bytes.Contains(reply.Data, []byte(fakeResult)) {
				t.Errorf("reply %d is stored in plaintext", i)
			}
			response := forward.Response{Outcome: forward.Stored, Reply: reply.Data}.Encode()
			for j, request := range c.requests {
				if _, decrypts := forward.ParseResponse(response, &request); decrypts != (i == j) {
					t.Errorf("the key of request %d decrypts reply %d: %v", j, i, decrypts)
				}
			}
		}
	})
}

// TestCommandWithCorrectionIsDeclined checks that the leader does not commit a command that calls Tx.IfLate. Only the
// sender learns whether a commit is late, so the correction would be lost.
func TestCommandWithCorrectionIsDeclined(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := newFakeCluster(t)
		txn := c.forwardable(func(tx *keyspace.Tx) error {
			tx.IfLate(incrementK)
			return incrementK(tx)
		})
		txn.Resend = &resend.Write{Timeout: time.Second, While: func() bool { return true }}
		testutil.OK(t, c.newSender().Do(t.Context(), txn))
		c.leaderStore.wantK(t, "1")
		if len(c.requests) != 1 || len(c.replies) != 0 {
			t.Errorf("the leader committed %d of %d requests, want 0 of 1", len(c.replies), len(c.requests))
		}
	})
}

// A clusterWrapper inherits the methods of forward.Sender, and also reveals the store that it wraps.
type clusterWrapper struct{ *fakeCluster }

func (w clusterWrapper) Unwrap() store.Store { return w.fakeCluster }

func TestForwardingDoesNotBypassAWrapper(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := newFakeCluster(t)
		sender := keyspace.New(clusterWrapper{c}, 64<<20, nil)
		testutil.OK(t, sender.Do(t.Context(), c.forwardable(incrementK)))
		if len(c.requests) > 0 {
			t.Error("the command was forwarded, so the wrapper has not seen its write")
		}
	})
}
