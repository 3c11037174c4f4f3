package server_test

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"net"
	"sync"
	"time"

	"github.com/distcache/distcache/wire"
	dcclient "github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/server"
)

// A mapStore is a minimal store.Store. It has no size limit, and frees an expired session only when its ID is used
// again.
type mapStore struct {
	mu       sync.Mutex
	sessions map[string]mapEntry
}

type mapEntry struct {
	data    []byte
	expires time.Time
}

// lookup returns the data of an unexpired session. The caller must hold m.mu.
func (m *mapStore) lookup(id []byte) ([]byte, error) {
	s, ok := m.sessions[string(id)]
	if !ok || !time.Now().Before(s.expires) {
		delete(m.sessions, string(id))
		return nil, wire.NotOK
	}
	return s.data, nil
}

func (m *mapStore) Add(_ context.Context, id, data []byte, timeout time.Duration) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, err := m.lookup(id); err == nil {
		return wire.MatchingSession
	}
	m.sessions[string(id)] = mapEntry{bytes.Clone(data), time.Now().Add(timeout)}
	return nil
}

func (m *mapStore) Get(_ context.Context, id []byte) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lookup(id)
}

func (m *mapStore) Remove(_ context.Context, id []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, err := m.lookup(id)
	delete(m.sessions, string(id))
	return err
}

func (m *mapStore) Have(ctx context.Context, id []byte) error {
	_, err := m.Get(ctx, id)
	return err
}

// This example serves a store of its own, which keeps sessions in a map.
func Example_customStore() {
	s, err := server.New(server.Config{Store: &mapStore{sessions: map[string]mapEntry{}}})
	if err != nil {
		log.Fatal(err)
	}
	defer s.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	go s.Serve(l)

	c, err := dcclient.Dial("IP:" + l.Addr().String())
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	id := []byte("0123456789abcdef")
	if err := c.Add(ctx, id, []byte("session data"), time.Hour); err != nil {
		log.Fatal(err)
	}
	data, err := c.Get(ctx, id)
	fmt.Printf("%s %v\n", data, err)

	// Output: session data <nil>
}
