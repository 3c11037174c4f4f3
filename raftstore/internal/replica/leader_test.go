package replica

import (
	"testing"
)

// Who was about to note a term when another began does not undo that.
func TestOlderTermDoesNotServe(t *testing.T) {
	n := new(Replica)
	leaderLoop{n}.markServing(7)
	leaderLoop{n}.markServing(5)
	if got := n.Serving.Load(); got != 7 {
		t.Errorf("it serves in term %d", got)
	}
}
