package raftstore

// isRecord tells which ids of the simulation are keys of records: every second one. The others are sessions'.
func isRecord(id int) bool { return id%2 == 1 }

// heard is the version of a record that somebody heard of last.
func (h *clientHistory) latestVersion(id int) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.seen[id]
}
