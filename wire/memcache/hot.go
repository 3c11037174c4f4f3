package memcache

import "github.com/distcache/distcache/wire/store"

// noteKey counts a request for key, for the totals of the client's name and for "dc_admin hot"; see package hot.
func (h *handler) noteKey(key []byte, writes bool) {
	counter := h.server.hot
	h.conn.CountRequests(counter, 1)
	switch {
	case !counter.On():
	case len(key) == 0:
		counter.NoteKeyless(h.conn.Sender(counter), h.db, "flush_all", writes)
	default:
		counter.Note(h.conn.Sender(counter), h.db, key, writes)
	}
}

// noteNames is like noteKey for the reads of several keys.
func (h *handler) noteNames(names []store.Name) {
	if !h.server.hot.On() {
		h.conn.CountRequests(h.server.hot, len(names))
		return
	}
	for _, name := range names {
		h.noteKey([]byte(name.Key), false)
	}
}
