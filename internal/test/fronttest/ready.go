package fronttest

import "github.com/distcache/distcache/wire/store"

// An Unready is a store whose readiness check returns the error Why. It is ready while Why is nil.
type Unready struct {
	store.Records
	Why error
}

// Ready implements [store.Readier].
func (u *Unready) Ready() error { return u.Why }
