package serve

// This file lets the requests of a pipeline know that a full store has refused one of their neighbors. A [Joiner] may
// then decide not to execute them together.

// refusalReach is the number of requests after a refused request that still count as its neighbors. It covers the
// commands that save one session, without slowing down the whole rest of a bulk load.
const refusalReach = 32

// A refusal describes the requests of a connection that are near a refused request.
type refusal struct {
	burst   uint64 // the latest burst of input that contains such requests; see Conn.burst
	through int    // the highest Call.number of such a request
}

// NoteRefusal records that the store has refused the request, or the group of requests that ends with it.
func (call *Call) NoteRefusal() {
	c := call.c
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refusal.burst = max(c.refusal.burst, call.burst)
	c.refusal.through = max(c.refusal.through, call.number+refusalReach)
}

// IsNearRefusal reports whether [Call.NoteRefusal] has been called for this request, for a later request, or for one
// shortly before it in the same pipeline. Call it only from [Joiner.Join].
func (call *Call) IsNearRefusal() bool {
	r := &call.c.refusal
	return call.number <= r.through && call.burst <= r.burst
}
