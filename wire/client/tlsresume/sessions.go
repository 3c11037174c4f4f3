package tlsresume

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/wire/store"
)

// DefaultBudget is how long a handshake may wait for the store in all, unless Sessions.Budget is given.
const DefaultBudget = 50 * time.Millisecond

// Sessions keep TLS sessions in a store; the client's ticket is only the ID of one. Whoever removes a session from the
// store has revoked it.
type Sessions struct {
	Store  store.Store   // such as a client.Client
	Life   time.Duration // of a session; 24 hours unless given
	Budget time.Duration // for the store in one handshake; DefaultBudget unless given
	Once   bool          // a session resumes once, whichever servers are asked

	// Keys seal sessions into the client's ticket when the store does not answer in time. Such a session can be neither
	// revoked nor held to resuming once. Without Keys its client makes a full handshake next time.
	Keys *Keys
}

// idSize is the size of a session's ID. Tickets that are sealed are longer.
const idSize = 32

// Config returns a configuration for servers that keep their sessions so. What Keys.Config says of base holds here too.
// A store that fails or is slow never ends a handshake: the session is not resumed then, or can't be later.
func (s *Sessions) Config(base *tls.Config) *tls.Config {
	out := base.Clone()
	out.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		own := base
		if base.GetConfigForClient != nil {
			c, err := base.GetConfigForClient(hello)
			if err != nil {
				return nil, err
			}
			if c != nil {
				own = c
			}
		}
		c := own.Clone()
		c.GetConfigForClient = nil
		if s.Keys != nil {
			c.SetSessionTicketKeys(s.Keys.Current())
		}
		h := &handshake{Sessions: s, config: c}
		h.remaining.Store(int64(s.budget()))
		c.WrapSession, c.UnwrapSession = h.wrap, h.unwrap
		return c, nil
	}
	return out
}

func (s *Sessions) budget() time.Duration {
	if s.Budget > 0 {
		return s.Budget
	}
	return DefaultBudget
}

func (s *Sessions) life() time.Duration {
	if s.Life > 0 {
		return s.Life
	}
	return 24 * time.Hour
}

// A handshake has what is left of its time for the store.
type handshake struct {
	*Sessions
	config    *tls.Config
	remaining atomic.Int64
}

// ask calls the store within the time that is left.
func (h *handshake) callStore(call func(context.Context) error) error {
	left := time.Duration(h.remaining.Load())
	if left <= 0 {
		return context.DeadlineExceeded
	}
	ctx, cancel := context.WithTimeout(context.Background(), left)
	defer cancel()
	began := time.Now()
	err := call(ctx)
	h.remaining.Add(-int64(time.Since(began)))
	return err
}

// wrap makes a ticket. It returns no error: that would end the connection.
func (h *handshake) wrap(state tls.ConnectionState, session *tls.SessionState) ([]byte, error) {
	id := make([]byte, idSize)
	rand.Read(id)
	data, err := session.Bytes()
	if err == nil {
		err = h.callStore(func(ctx context.Context) error { return h.Store.Add(ctx, id, data, h.life()) })
	}
	if err != nil && h.Keys != nil {
		if sealed, err := h.config.EncryptTicket(state, session); err == nil {
			return sealed, nil
		}
	}
	return id, nil // without the session in the store, a ticket that resumes nothing
}

// unwrap gives the session of a ticket, nil for a full handshake. It returns no error: that would end the connection.
func (h *handshake) unwrap(ticket []byte, state tls.ConnectionState) (*tls.SessionState, error) {
	if len(ticket) != idSize {
		if h.Keys == nil {
			return nil, nil
		}
		session, err := h.config.DecryptTicket(ticket, state)
		if err != nil {
			return nil, nil
		}
		return session, nil
	}
	var data []byte
	err := h.callStore(func(ctx context.Context) (err error) {
		if data, err = h.Store.Get(ctx, ticket); err == nil && h.Once {
			err = h.Store.Remove(ctx, ticket) // of two servers that are asked at once, one removes it
		}
		return err
	})
	if err != nil {
		return nil, nil
	}
	session, err := tls.ParseSessionState(data)
	if err != nil {
		return nil, nil
	}
	return session, nil
}
