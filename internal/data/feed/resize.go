package feed

// minShrunkBytes is the size to which a ring may shrink, in addition to the room for its largest entries.
const minShrunkBytes = 3 << 20

// SetSpare tells the ring how much memory is spare for it. The ring discards the excess events when it next needs
// memory.
func (r *Ring) SetSpare(bytes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spareBytes = bytes
}

// limit returns the ring's current size limit. However little memory is spare, the largest entry so far fits twice, or
// once if it is near MaxEntryBytes. The caller holds r.mu.
func (r *Ring) limit() int {
	needed := minShrunkBytes + min(2*r.largestEntry, MaxEntryBytes)
	return min(r.maxBytes, max(r.spareBytes, needed))
}
