//go:build !linux

package daemon

// withFileAccess calls f as root, because only Linux can change the credentials of a single thread.
func (a *account) withFileAccess(f func() error) error { return f() }
