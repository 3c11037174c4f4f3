package state

// membersKey is the meta bucket's key for the Raft configuration as of the applied index, from level.FileSums on. With
// it, the state file can stand in for any Raft log entry that it has applied. The machine does not interpret the value.
var membersKey = []byte("members")

// SetMembers sets the encoded Raft configuration that is in effect from the next applied entry on.
func (m *Machine) SetMembers(configuration []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.nextMembers = configuration
}

// Members returns the encoded Raft configuration as of the last applied entry, or nil if it is unknown.
func (m *Machine) Members() []byte {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.c.members
}
