package hub

import "time"

// This file saves requests for events that nobody waits for. A busy worker finds a job at its first attempt, so its
// server need not follow the queue, and each commit would otherwise cost one request per server. No event is lost by
// the pause, because the hub keeps its position.

// maxIdlePause limits the pause, and so the events that the hub must catch up with when a client begins to wait.
const maxIdlePause = 250 * time.Millisecond

// hasDemand reports whether anybody waits for events. Whoever makes the result true must notify h.demanded.
func (h *Hub) hasDemand() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	others := len(h.clients)
	if _, ok := h.clients[h.waiting]; ok {
		others--
	}
	return others > 0 || h.parked > 0 || h.syncing > 0
}

// awaitDemand blocks until somebody waits for events, but at most for maxIdlePause.
func (h *Hub) awaitDemand() {
	var timeout <-chan time.Time
	for !h.hasDemand() {
		if timeout == nil {
			timeout = time.After(maxIdlePause)
		}
		select {
		case <-h.demanded:
		case <-timeout:
			return
		case <-h.ctx.Done():
			return
		}
	}
}
