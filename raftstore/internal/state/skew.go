package state

// The log time never goes backwards, so it stays ahead of the wall clocks once they have been ahead and were corrected.
// That difference is the skew. TTLs do not depend on it, but clients give and get expiry times by the wall clock.
//
//  1. The leader measures the skew, and records each change with entry.ClockSkew. So all replicas use the same skew.
//  2. The skew never exceeds the log time, and is 0 below level.ClockSkew.
//  3. Items store their expiry in log time. A write adds the skew to an exact expiry time, and a read subtracts it.
//     So a change of the skew changes no item's remaining TTL.

// skewKey is the key of the skew in the meta bucket, from level.ClockSkew on.
var skewKey = []byte("lead")

// ClockSkew returns how many milliseconds the log time is ahead of the wall clocks, as of the last applied entry.
func (m *Machine) ClockSkew() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.c.skew
}
