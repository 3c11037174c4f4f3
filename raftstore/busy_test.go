package raftstore

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/state"
)

// TestCompactBusy checks that Compact returns ErrBusy for temporary obstacles, so that the caller knows to retry later.
func TestCompactBusy(t *testing.T) { testutil.Bubble(t, testCompactBusy) }

func testCompactBusy(t *testing.T) {
	s := openStandalone(t)
	_, r, err := s.node.Load().State.Stream() // simulate sending a snapshot to another node
	testutil.OK(t, err)
	if _, err := s.Compact(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Compact(t.Context()); !errors.Is(err, ErrBusy) {
		t.Errorf("Compact while the old state file is being sent: got %v, want ErrBusy", err)
	}
	r.Close()
	if err := wrapBusy(fmt.Errorf("compact: %w", state.ErrBusy)); !errors.Is(err, ErrBusy) ||
		!errors.Is(err, state.ErrBusy) {
		t.Errorf("got %v, want both the public and the internal ErrBusy", err)
	}
	other := errors.New("another")
	if err := wrapBusy(other); err != other {
		t.Errorf("wrapBusy changed %v to %v", other, err)
	}
}

// TestMembersAfterCancelOrClose checks that Members returns an error if its context is canceled or the store is closed.
func TestMembersAfterCancelOrClose(t *testing.T) { testutil.Bubble(t, testMembersAfterCancelOrClose) }

func testMembersAfterCancelOrClose(t *testing.T) {
	s := openStandalone(t)
	if list, err := s.Members(t.Context()); err != nil || len(list) != 1 {
		t.Errorf("%v, %v", list, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.Members(ctx); err != context.Canceled {
		t.Errorf("Members with a canceled context: got %v, want Canceled", err)
	}
	s.Close()
	if _, err := s.Members(t.Context()); err != ErrClosed {
		t.Errorf("Members on a closed store: got %v, want ErrClosed", err)
	}
}
