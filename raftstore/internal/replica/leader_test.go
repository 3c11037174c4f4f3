package replica

import (
	"testing"
)

// TestOlderTermDoesNotServe checks that a delayed markServing call for an older term does not overwrite a newer term.
func TestOlderTermDoesNotServe(t *testing.T) {
	n := new(Replica)
	leaderLoop{n}.markServing(7)
	leaderLoop{n}.markServing(5)
	if got := n.Serving.Load(); got != 7 {
		t.Errorf("Serving = %d, want 7", got)
	}
}
