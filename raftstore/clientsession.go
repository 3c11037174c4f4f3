package raftstore

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"sync/atomic"

	"golang.org/x/sync/singleflight"
	"golang.org/x/time/rate"

	"github.com/distcache/distcache/internal/core/clientsession"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

var _ store.Registrar = (*Store)(nil)

// newClientSession makes a client session (Raft thesis, section 6.3) for the requests that this process takes from
// clients. Its ID, which is an entry.Identity's Origin, is nobody else's.
func newClientSession() *clientsession.Session {
	var b [8]byte
	rand.Read(b[:])
	return clientsession.New(binary.BigEndian.Uint64(b[:]))
}

// identityIn is what a request with that number says of itself now.
func identityIn(session *clientsession.Session, number uint64) entry.Identity {
	return entry.Identity{Origin: session.ID, Counter: number, Low: session.Lowest()}
}

// clientSessions has the session that is in use, once the log has it. The state machine forgets the results of a
// session that has been silent for long, and refuses its requests from then on: the process opens another session.
type clientSessions struct {
	current atomic.Pointer[clientsession.Session] // nil: none is known to be open
	opening singleflight.Group
}

// get gives the open session, or has one opened: callers that ask meanwhile wait for that attempt. Each attempt is for
// a new session, which is in the log once at most: a forgotten session can't be opened again, late, with all its
// requests.
func (c *clientSessions) get(ctx context.Context, open func(*clientsession.Session) error) (*clientsession.Session,
	error) {
	if session := c.current.Load(); session != nil {
		return session, nil
	}
	attempt := c.opening.DoChan("", func() (any, error) {
		if c.current.Load() != nil {
			return nil, nil
		}
		session := newClientSession()
		err := open(session)
		if err == nil {
			c.current.Store(session)
		}
		return nil, err
	})
	select {
	case <-attempt:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if session := c.current.Load(); session != nil {
		return session, nil
	}
	return nil, errRetry
}

// expired notes that the state machine does not know a session any more.
func (c *clientSessions) markExpired(session *clientsession.Session) {
	c.current.CompareAndSwap(session, nil)
}

// newRegistrationLimiter bounds the client sessions that a node opens for its clients, to half of those that the leader lets
// it open: the node needs some itself.
func newRegistrationLimiter() *rate.Limiter {
	return rate.NewLimiter(rate.Every(2*peerrpc.SessionEvery), peerrpc.SessionBurst/2)
}

// Register opens a client session for a client that asks for writes under identities of its own; see
// [store.Registrar]. [wire.Full] says that too many have asked this node for one lately.
func (s *Store) Register(ctx context.Context) (client uint64, err error) {
	if !s.registrations.Allow() {
		return 0, wire.Full
	}
	err = s.retry(ctx, func(n *node) error {
		session := newClientSession() // each attempt is for another one: see clientSessions
		client = session.ID
		return s.openSession(ctx, n, session)
	})
	return client, err
}

// identified gives operations the identities under which a client asks for them, if ctx has some. Each number of the
// client's is two in the log: the second is for data that have to be sealed again.
func applyClientIdentities(ctx context.Context, ops []entry.Op) (bool, error) {
	ids := store.Identities(ctx)
	if len(ids) < len(ops) {
		return false, nil
	}
	for i := range ops {
		id := ids[i]
		if id.Number >= 1<<62 || id.Lowest > id.Number || 2*(id.Number-id.Lowest)+1 >= state.MaxWindow {
			return true, wire.UnknownClient
		}
		ops[i].Identity = entry.Identity{Origin: id.Client, Counter: 2 * id.Number, Low: 2 * id.Lowest}
	}
	return true, nil
}

// useResealCounter gives an operation with a client's identity the second number that it has in the log.
func useResealCounter(op *entry.Op) bool {
	first := op.Counter%2 == 0
	op.Counter |= 1
	return first
}

// openSession has a client session opened, once.
func (s *Store) openSession(ctx context.Context, n *node, session *clientsession.Session) error {
	results, err := s.sendToLeader(ctx, n, []entry.Op{{Kind: entry.Session, Identity: entry.Identity{Origin: session.ID}}})
	if err == nil && results[0].Status != wire.OK {
		return errRetry // another has the number
	}
	return err
}
