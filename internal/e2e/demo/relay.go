package main

import (
	"bytes"
	"io"
	"net"
	"sync"
)

// A relay passes connections on to an address, and records the traffic.
type relay struct {
	to       string
	listener net.Listener
	wg       sync.WaitGroup

	mu      sync.Mutex
	traffic []byte // of the connections that have ended, one direction after the other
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
		r.wg.Go(func() { r.pass(c) })
	}
}

func (r *relay) pass(client net.Conn) {
	defer client.Close()
	server, err := net.Dial("tcp", r.to)
	if err != nil {
		return
	}
	defer server.Close()
	var there, back bytes.Buffer
	var answers sync.WaitGroup
	answers.Go(func() {
		_, _ = io.Copy(client, io.TeeReader(server, &back))
		client.Close() // ends the other direction
	})
	_, _ = io.Copy(server, io.TeeReader(client, &there))
	server.Close()
	answers.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.traffic = append(append(r.traffic, there.Bytes()...), back.Bytes()...)
}

// recorded is all traffic. The processes at both ends must have ended.
func (r *relay) recorded() []byte {
	r.listener.Close()
	r.wg.Wait()
	return r.traffic
}
