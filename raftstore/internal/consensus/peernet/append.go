package peernet

import (
	"errors"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// answered notes which entries a node has acknowledged. It returns when this node has them on its own disk: until then
// Raft does not get the answer.
func (t *Transport) handleAppendResponse(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if !resp.Success {
		return nil
	}
	bytes := 0
	for _, e := range req.Entries {
		bytes += len(e.Data)
	}
	t.acked.note(serverid.ID(id), req.Term, acknowledged(req), bytes)
	if t.hooks.Durable == nil || len(req.Entries) == 0 {
		return nil
	}
	return t.hooks.Durable(req.Entries[len(req.Entries)-1].Index)
}

// AppendEntries sends entries, or a heartbeat, to another node and waits for its answer.
func (t *Transport) AppendEntries(id raft.ServerID, address raft.ServerAddress,
	req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(req) {
		err := t.send(id, address, req, resp)
		t.health.heartbeat(serverid.ID(id), req.Term, err)
		return err
	}
	if over := t.health.outage(serverid.ID(id), req.Term); over != nil && t.hooks.Sends != nil {
		req.Entries = nil // frees them, since an outage may be long; Raft reads them again when it retries
		waitWhileDown(over, func() bool { return t.hooks.Sends(serverid.ID(id), string(address), req.Term) })
		return errDown
	}
	if err := t.fit(req); err != nil {
		return err
	}
	if err := t.send(id, address, req, resp); err != nil {
		return err
	}
	return t.handleAppendResponse(id, req, resp)
}

// send sends a request and waits for the answer. The answer says where the node's log ended before the request. In this
// leader's term, that must not be before an entry that the node has acknowledged.
func (t *Transport) send(id raft.ServerID, address raft.ServerAddress,
	req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	has, _ := t.acked.of(serverid.ID(id), req.Term)
	err := t.NetworkTransport.AppendEntries(id, target(id, address), req, resp)
	if err == nil && resp.Term == req.Term && resp.LastLog < has && t.hooks.OnRollback != nil {
		t.hooks.OnRollback(serverid.ID(id), has, resp.LastLog)
	}
	return err
}

// AppendEntriesPipeline opens a pipeline, which sends entries without waiting for each answer.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, address raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.NetworkTransport.AppendEntriesPipeline(id, target(id, address))
	if err != nil {
		return nil, err
	}
	return newPipeline(p, t.fit, func(f raft.AppendFuture) error {
		return t.handleAppendResponse(id, f.Request(), f.Response())
	}), nil
}

// A pipeline sends each request as fit has changed it, and passes each answer to Raft after wait has returned for it.
type pipeline struct {
	raft.AppendPipeline
	fit       func(*raft.AppendEntriesRequest) error
	wait      func(raft.AppendFuture) error
	responses chan raft.AppendFuture
	once      sync.Once
	closed    chan struct{}
}

func newPipeline(inner raft.AppendPipeline, fit func(*raft.AppendEntriesRequest) error,
	wait func(raft.AppendFuture) error) *pipeline {
	p := &pipeline{AppendPipeline: inner, fit: fit, wait: wait,
		responses: make(chan raft.AppendFuture), closed: make(chan struct{})}
	go p.pass()
	return p
}

// pass passes answers on in order. It closes the pipeline when wait fails, since Raft must not count the answer, and
// after a refusal, since Raft takes no answers after that: Raft may be waiting for room to send more, which it would
// never get.
func (p *pipeline) pass() {
	for {
		select {
		case f := <-p.AppendPipeline.Consumer():
			if f.Error() == nil && p.wait(f) != nil {
				_ = p.Close()
				return
			}
			refused := !f.Response().Success
			select {
			case p.responses <- f:
			case <-p.closed:
				return
			}
			if refused {
				_ = p.Close()
				return
			}
		case <-p.closed:
			return
		}
	}
}

// AppendEntries sends a request.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture,
	error) {
	if err := p.fit(req); err != nil {
		return nil, err
	}
	return p.AppendPipeline.AppendEntries(req, resp)
}

// Consumer gives the answers that Raft may count.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close ends the pipeline. It may be called twice.
func (p *pipeline) Close() (err error) {
	p.once.Do(func() {
		close(p.closed)
		err = p.AppendPipeline.Close()
	})
	return err
}

// fit leaves out of a request the entries beyond sendBytes, but not the first one, so that receivers can bound what
// they take. Where Raft has stopped at ReadEntries and there is room, fit adds the entries that follow: Raft itself
// bounds their number only, and would read hundreds of large ones for a few that are sent. Raft looks at the request
// for what was sent.
func (t *Transport) fit(req *raft.AppendEntriesRequest) error {
	t.resize(req)
	if t.hooks.Leads != nil && !t.hooks.Leads(req.Term) {
		return errLeadershipLost
	}
	return nil
}

var errLeadershipLost = errors.New("this node leads no more in the term of the request")

func (t *Transport) resize(req *raft.AppendEntriesRequest) {
	size := 0
	for i, e := range req.Entries {
		if size += len(e.Data); size > sendBytes && i > 0 {
			clear(req.Entries[i:]) // frees them while the request is under way
			req.Entries = req.Entries[:i]
			return
		}
	}
	for n := len(req.Entries); t.hooks.Entry != nil && n >= ReadEntries && n < MaxEntries; n++ {
		e := t.hooks.Entry(req.Entries[n-1].Index + 1)
		if e == nil {
			return
		}
		if size += len(e.Data); size > sendBytes {
			return
		}
		req.Entries = append(req.Entries, e)
	}
}

// acknowledged is the index up to which a node that accepted a request has the sender's log.
func acknowledged(req *raft.AppendEntriesRequest) uint64 {
	if n := len(req.Entries); n > 0 {
		return req.Entries[n-1].Index
	}
	return req.PrevLogEntry
}

// isHeartbeat tells Raft's heartbeats from its requests to append: these name the entry before, or have the first
// entry.
func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return len(req.Entries) == 0 && req.PrevLogEntry == 0
}
