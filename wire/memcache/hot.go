package memcache

// noteKey counts a request for key, for "dc_admin hot". Call it only while the counter is on.
func (h *handler) noteKey(key []byte, writes bool) {
	if client := h.conn.DescribeClient(); len(key) == 0 { // flush_all
		h.server.hot.NoteKeyless(client, h.db, writes)
	} else {
		h.server.hot.Note(client, h.db, key, writes)
	}
}
