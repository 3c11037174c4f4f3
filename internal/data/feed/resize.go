package feed

// Resize changes the ring's size limit. The ring discards the excess events when it next needs memory.
func (r *Ring) Resize(maxBytes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.maxBytes = maxBytes
}
