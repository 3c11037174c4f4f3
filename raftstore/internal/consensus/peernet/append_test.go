package peernet

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A completedFuture is a fake raft.AppendFuture whose response has already arrived.
type completedFuture struct{ req *raft.AppendEntriesRequest }

func (completedFuture) Error() error                          { return nil }
func (completedFuture) Start() time.Time                      { return time.Time{} }
func (a completedFuture) Request() *raft.AppendEntriesRequest { return a.req }
func (completedFuture) Response() *raft.AppendEntriesResponse { return new(raft.AppendEntriesResponse) }

// A fullPipeline is a fake raft.AppendPipeline whose AppendEntries blocks until the pipeline is closed.
type fullPipeline struct {
	answers chan raft.AppendFuture
	closed  chan struct{}
}

func (f fullPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture,
	error) {
	<-f.closed
	return nil, raft.ErrPipelineShutdown
}

func (f fullPipeline) Consumer() <-chan raft.AppendFuture { return f.answers }

func (f fullPipeline) Close() error {
	close(f.closed)
	return nil
}

// TestDiskFailureClosesPipeline checks that after a local disk failure no response reaches Raft, and a sender blocked
// on the full pipeline is released. Otherwise Raft could not shut down.
func TestDiskFailureClosesPipeline(t *testing.T) {
	f := fullPipeline{make(chan raft.AppendFuture, 1), make(chan struct{})}
	f.answers <- completedFuture{&raft.AppendEntriesRequest{Entries: []*raft.Log{{Index: 5}}}}
	p := newPipeline(f, new(Transport).fit, func(f raft.AppendFuture) error {
		req := f.Request()
		if len(req.Entries) != 1 || req.Entries[0].Index != 5 {
			t.Errorf("asked for %v", req.Entries)
		}
		return errors.New("the disk has failed")
	})
	_, err := p.AppendEntries(new(raft.AppendEntriesRequest), new(raft.AppendEntriesResponse))
	if err != raft.ErrPipelineShutdown {
		t.Error(err)
	}
	select {
	case <-p.Consumer():
		t.Error("a response reached Raft although the local write failed")
	default:
	}
	testutil.OK(t, p.Close())
}

// TestRefusalEndsThePipeline checks that a rejected request closes the pipeline. Raft stops reading responses after a
// rejection, so a blocked sender would otherwise wait forever.
func TestRefusalEndsThePipeline(t *testing.T) {
	f := fullPipeline{make(chan raft.AppendFuture, 1), make(chan struct{})}
	f.answers <- completedFuture{new(raft.AppendEntriesRequest)}
	p := newPipeline(f, new(Transport).fit, func(raft.AppendFuture) error { return nil })
	<-p.Consumer()
	_, err := p.AppendEntries(new(raft.AppendEntriesRequest), new(raft.AppendEntriesResponse))
	if err != raft.ErrPipelineShutdown {
		t.Error(err)
	}
	testutil.OK(t, p.Close())
}
