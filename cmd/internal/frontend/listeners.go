package frontend

import "github.com/distcache/distcache/wire"

// This file describes the listeners for "dc_admin access add".

// PasswordAddresses returns the addresses of -redis-auth.
func (o *Options) PasswordAddresses() []wire.Address { return o.auth.addresses }

// MemcachedDatabases returns the database of each address of -memcached.
func (o *Options) MemcachedDatabases() (databases []int) {
	for _, at := range o.memcached {
		db, _ := o.memcachedDB(at)
		databases = append(databases, int(db))
	}
	return databases
}
