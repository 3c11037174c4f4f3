package raftstore

import (
	"errors"
	"testing"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

// TestRefusalAfterLostAttempt checks that, once a forwarded write may have been applied, a later refusal is reported as
// Disconnected (outcome unknown) and not as a definite failure.
func TestRefusalAfterLostAttempt(t *testing.T) {
	for _, refusal := range []error{errFull, wire.Corrupt, wire.TimeoutRange, refuse("not a member")} {
		r := writeRequest{ops: []entry.Op{{Kind: entry.Change}}}
		if err := r.attemptError(t.Context(), refusal); err == wire.Disconnected {
			t.Errorf("%v, as the first response: %v", refusal, err)
		}
		for _, retry := range []error{errOutcomeUnknown, errRetry} {
			if err := r.attemptError(t.Context(), retry); !errors.Is(err, errRetry) {
				t.Errorf("%v is not retried: %v", retry, err)
			}
		}
		if err := r.attemptError(t.Context(), refusal); err != wire.Disconnected {
			t.Errorf("%v, after a lost attempt: %v", refusal, err)
		}
	}
}
