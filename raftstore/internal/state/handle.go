package state

// FileHandle returns a comparable value that changes whenever the machine replaces its state file. It waits for a
// replacement that is in progress.
func (m *Machine) FileHandle() any {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.db
}
