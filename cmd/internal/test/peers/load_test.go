package main

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// fakeStore simulates a cluster by keeping sessions in a map.
type fakeStore struct {
	mu       sync.Mutex
	sessions map[string][]byte
	asked    map[int]int // the number of requests that each node has received
	forget   bool
	latency  time.Duration // how long each request takes
}

// fakeClient is a connection to one node of a fakeStore.
type fakeClient struct {
	*fakeStore
	node int
}

func (f fakeClient) add(_ context.Context, id, data []byte) error {
	time.Sleep(f.latency)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked[f.node]++
	if f.sessions[string(id)] != nil {
		return errExists
	}
	f.sessions[string(id)] = bytes.Clone(data)
	return nil
}

func (f fakeClient) get(_ context.Context, id []byte) ([]byte, error) {
	time.Sleep(f.latency)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked[f.node]++
	if data := f.sessions[string(id)]; data != nil && !f.forget {
		return data, nil
	}
	return nil, errMissing
}

func (f fakeClient) Close() error { return nil }

func (f *fakeStore) connect(workers int) ([]client, error) {
	return connector(2, func(node, _ int) (client, error) { return fakeClient{f, node}, nil })(workers)
}

// TestWork checks that a workload reaches all nodes, that resource usage is read before and after the measured period,
// and that a missing session counts as an error.
func TestWork(t *testing.T) { synctest.Test(t, testWork) }

func testWork(t *testing.T) {
	f := &fakeStore{sessions: map[string][]byte{}, asked: map[int]int{}, latency: time.Millisecond}
	o, _ := newOptions()
	o.sessions, o.size, o.duration = 10, 100, 40*time.Millisecond
	b, on := newBench(o, nil, "", t.Logf), &serverGroup{contestant: contestant{connect: f.connect}}
	lb, err := b.load(t.Context(), on, workload{op: opGet}, 10)
	if err != nil || len(f.sessions) != 10 {
		t.Fatalf("%d sessions: %v", len(f.sessions), err)
	}
	reads := uint64(0)
	on.usage = func(*serverGroup) (usage, error) {
		reads++
		return usage{cpu: cpuUsage{servers: []time.Duration{time.Duration(reads * reads)}},
			syncs: []uint64{reads}}, nil
	}
	for _, w := range []workload{{opGet, 1, 0}, {opAdd, 2, 0}, {opAdd, 1, 0}, {opGet, 7, 0}} {
		clear(f.asked)
		reads = 0
		m, err := b.measure(t.Context(), on, w, lb)
		testutil.OK(t, err)
		if m.Total.Good == 0 || len(m.errors) > 0 || len(f.asked) != nodes ||
			m.used.cpu.total() != 3 || m.used.syncs[0] != 1 {
			t.Errorf("%v: %+v, errors %v, used %+v, by node %v", w, m.Total, m.errors, m.used, f.asked)
		}
	}
	f.forget = true
	on.usage = func(*serverGroup) (usage, error) { return usage{}, errors.ErrUnsupported }
	m, err := b.measure(t.Context(), on, workload{op: opGet, workers: 3}, lb)
	if err != nil || m.Total.Good != 0 || m.errors[errMissing.Error()] == 0 || m.used != nil || m.usageErr == nil {
		t.Errorf("reading lost sessions: got %+v, %v, want only errors", m, err)
	}
}

// TestFewWorkersDoNotShareConnections checks that two workers that rotate through the nodes never wait for each other's
// connection.
func TestFewWorkersDoNotShareConnections(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.OK(t, err)
	defer l.Close()
	clients, err := plainConnector(memcachedText, slices.Repeat([]string{l.Addr().String()}, nodes))(2)
	testutil.OK(t, err)
	defer closeAll(clients)
	used := map[client]bool{}
	for i := range 2 {
		w, _ := workersOf(clients, workload{workers: 2}, nil)(i)
		for range nodes {
			used[w.(*worker).next()] = true
		}
	}
	if len(used) != 2*nodes {
		t.Errorf("two workers used %d connections, want %d", len(used), 2*nodes)
	}
}

// TestWorkersOf checks that a worker sticks to one node, unless there are fewer workers than nodes.
func TestWorkersOf(t *testing.T) {
	f := &fakeStore{sessions: map[string][]byte{}, asked: map[int]int{}}
	for workers, want := range map[int]int{1: nodes, nodes - 1: nodes, nodes: 1, 2 * nodes: 1} {
		clear(f.asked)
		clients, _ := f.connect(workers)
		c, _ := workersOf(clients, workload{workers: workers}, nil)(0)
		for range 2 * nodes {
			_, _ = c.Get(t.Context(), []byte("id"))
		}
		if len(f.asked) != want {
			t.Errorf("one of %d workers used %d nodes, want %d", workers, len(f.asked), want)
		}
	}
}
