package hub

import "time"

// This file pauses the hub's requests for events while no client waits for an event. For example, the worker of a busy
// job queue finds a job at its first attempt and never blocks. Without the pause, each commit to that queue would still
// cost one request per server. No event is lost, because the hub resumes at its position in the change feed.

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
