package fronttest

import "github.com/distcache/distcache/wire/store"

// An Unready is a store that says why it does not answer now, if there is a reason.
type Unready struct {
	store.Records
	Why error
}

// Ready implements [store.Readier].
func (u *Unready) Ready() error { return u.Why }
