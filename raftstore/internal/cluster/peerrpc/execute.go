package peerrpc

import (
	"context"

	"github.com/distcache/distcache/internal/routing/forward"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/wire"
)

// Forwarded is the payload of OpExecute. A forward.Writer encodes its fields.
type Forwarded struct {
	ID         wire.Identity
	Name, Role string // the identity of the client, for the access rules
	Request    []byte // a forward.Request
}

// Execute sends f to the leader, and returns a forward.Response. Its errors are like those of Write.
func (p *Peers) Execute(ctx context.Context, leader peernet.Peer, f Forwarded) ([]byte, error) {
	w := make(forward.Writer, 0, 128+len(f.Request))
	w.Uint(f.ID.Client)
	w.Uint(f.ID.Number)
	w.Uint(f.ID.Lowest)
	w.Text(f.Name)
	w.Text(f.Role)
	w.Bytes(f.Request)
	return p.forward(ctx, leader, OpExecute, w)
}

// execute handles an OpExecute request.
func (r *request) execute(payload []byte) {
	in := forward.NewReader(payload)
	id := wire.Identity{Client: in.Uint(), Number: in.Uint(), Lowest: in.Uint()}
	f := Forwarded{ID: id, Name: in.Text(), Role: in.Text(), Request: in.Bytes()}
	if !in.Done() || max(len(f.Name), len(f.Role)) > wire.MaxID {
		r.respond(nil, wire.Corrupt)
		return
	}
	r.Waits = true
	r.do = func(ctx context.Context) {
		if r.Crowded() { // The response cannot wait for space in the output buffer.
			r.respond(nil, forward.ErrUnavailable)
		} else {
			r.respond(r.Execute(ctx, f))
		}
		r.Finish()
	}
}
