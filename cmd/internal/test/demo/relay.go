package main

import (
	"bytes"
	"io"
	"net"
	"sync"
)

// A relay forwards TCP connections to an address, and records their traffic.
type relay struct {
	to       string
	listener net.Listener
	wg       sync.WaitGroup

	mu      sync.Mutex
	traffic []byte // traffic holds both directions of all closed connections.
}

func newRelay(to string) (*relay, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	r := &relay{to: to, listener: l}
	r.wg.Go(r.accept)
	return r, nil
}

func (r *relay) accept() {
	for {
		c, err := r.listener.Accept()
		if err != nil {
			return
		}
		r.wg.Go(func() { r.forward(c) })
	}
}

func (r *relay) forward(client net.Conn) {
	defer client.Close()
	server, err := net.Dial("tcp", r.to)
	if err != nil {
		return
	}
	defer server.Close()
	var requests, responses bytes.Buffer
	var copying sync.WaitGroup
	copying.Go(func() {
		_, _ = io.Copy(client, io.TeeReader(server, &responses))
		client.Close() // this also stops the copy in the other direction
	})
	_, _ = io.Copy(server, io.TeeReader(client, &requests))
	server.Close()
	copying.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.traffic = append(append(r.traffic, requests.Bytes()...), responses.Bytes()...)
}

// recorded closes the relay and returns its traffic. The processes at both ends must have exited.
func (r *relay) recorded() []byte {
	r.listener.Close()
	r.wg.Wait()
	return r.traffic
}
