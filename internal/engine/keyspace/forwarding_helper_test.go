package keyspace_test

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/base/extension"
	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/protocol/virtualkey"
	"github.com/distcache/distcache/internal/routing/forward"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A fakeCluster connects the engines of senders to the engine of a leader, without Raft or a network. It is the store
// of the senders, and their forward.Sender. Use it in a bubble.
type fakeCluster struct {
	store.Wide
	leader      *keyspace.Engine
	leaderStore *interceptedStore
	execute     forward.Executor
	commands    []*fakeCommand

	mu       sync.Mutex
	requests []forward.Request // the requests that senders have sent
	replies  []forward.Reply   // the replies that the leader has committed
}

func init() { extension.Register(func(c *fakeCluster) any { return c }) }

func newFakeCluster(t *testing.T) *fakeCluster {
	leader, s := newInterceptedEngine(t)
	c := &fakeCluster{Wide: s.Wide, leader: leader, leaderStore: s}
	c.execute = leader.NewExecutor(c.decode, time.Second)
	s.commit = func(ctx context.Context, parts []wire.Part) (uint64, error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.replies = append(c.replies, forward.RepliesOf(ctx)...)
		return c.Commit(ctx, parts)
	}
	return c
}

func (c *fakeCluster) newSender() *keyspace.Engine { return keyspace.New(c, 64<<20, nil) }

func (c *fakeCluster) now() uint64 { return uint64(time.Now().UnixMilli()) }

func (c *fakeCluster) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	if names[0].Key == virtualkey.Clock {
		return []wire.Record{{Version: c.now()}}, nil
	}
	return c.Wide.Read(ctx, names, how)
}

func (c *fakeCluster) CanForward() bool { return true }

func (c *fakeCluster) Forward(ctx context.Context, client *access.Client, encoded []byte) ([]byte, error) {
	request, ok := forward.ParseRequest(encoded)
	if !ok {
		return nil, wire.Corrupt
	}
	request.Timeout = time.Second // The tests' contexts have no deadline.
	c.mu.Lock()
	c.requests = append(c.requests, request)
	id := wire.Identity{Client: 1, Number: uint64(len(c.requests))}
	c.mu.Unlock()
	return c.execute(ctx, forward.Origin{ID: id, Client: client}, c.now(), request.Encode())
}

// fakeResult is the result of every fakeCommand.
const fakeResult = "the command's result"

// A fakeCommand is a keyspace.Forwardable. It is encoded as its index in fakeCluster.commands.
type fakeCommand struct {
	index int
	run   func(*keyspace.Tx) error
}

func (c *fakeCommand) RunsScript() bool             { return false }
func (c *fakeCommand) Encode(bool) ([]byte, string) { return []byte(strconv.Itoa(c.index)), "fake" }
func (c *fakeCommand) SetResult(result []byte) bool { return string(result) == fakeResult }

// forwardable returns a transaction on the key "k" that either its sender or the leader can execute.
func (c *fakeCluster) forwardable(run func(*keyspace.Tx) error) *keyspace.Txn {
	command := &fakeCommand{index: len(c.commands), run: run}
	c.commands = append(c.commands, command)
	txn := onK(run)
	txn.Command = command
	txn.Memory = new(budget.NewPool(1 << 20).Lease())
	return txn
}

// decode is a keyspace.Decoder.
func (c *fakeCluster) decode(encoded []byte, memory *budget.Lease) (*keyspace.Txn, func() []byte, error) {
	index, err := strconv.Atoi(string(encoded))
	txn := onK(c.commands[index].run)
	txn.Memory = memory
	return txn, func() []byte { return []byte(fakeResult) }, err
}
