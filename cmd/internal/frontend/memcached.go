package frontend

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/wire"
)

// This file implements -memcached-db. A memcached client cannot select a database, so its listener decides.

// addMemcachedDB parses one element of -memcached-db, which is N or ADDR=N.
func (o *Options) addMemcachedDB(word string) error {
	i := strings.LastIndexByte(word, '=') // The path of a Unix socket may contain "=" too.
	db, err := strconv.ParseUint(word[i+1:], 10, 8)
	if err != nil || db >= wire.Databases {
		return config.ErrInvalidValue
	}
	var at wire.Address
	if i >= 0 {
		if at, err = config.ParseAddress(word[:i]); err != nil {
			return err
		}
	}
	if old, ok := o.memcachedDBs[at.String()]; ok && old != uint8(db) {
		if at.IsZero() {
			return fmt.Errorf("%d and %d both lack an address; write ADDR=N", old, db)
		}
		return fmt.Errorf("%s has the databases %d and %d", at, old, db)
	}
	o.memcachedDBs[at.String()] = uint8(db)
	return nil
}

// memcachedDB returns the database of at, an address of -memcached. ok is false if -memcached-db does not cover at.
func (o *Options) memcachedDB(at wire.Address) (db uint8, ok bool) {
	if db, ok = o.memcachedDBs[at.String()]; !ok {
		db, ok = o.memcachedDBs[""]
	}
	return db, ok
}

// checkMemcachedDBs returns a usage error if -memcached-db is given, but does not cover exactly the addresses of
// -memcached. A forgotten or misspelled address must not reach the keys of another application.
func (o *Options) checkMemcachedDBs() error {
	if len(o.memcachedDBs) == 0 {
		return nil
	}
	var addresses []string
	for _, at := range o.memcached {
		addresses = append(addresses, at.String())
	}
	for _, address := range slices.Sorted(maps.Keys(o.memcachedDBs)) {
		if address != "" && !slices.Contains(addresses, address) {
			return config.Usagef("-memcached-db: %s is not an address of -memcached, which has %s", address,
				strings.Join(addresses, ", "))
		}
	}
	for _, at := range o.memcached {
		if _, ok := o.memcachedDB(at); !ok {
			return config.Usagef("-memcached-db has no database for %s; add %[1]s=N, where N is 0 if its clients "+
				"must keep the keys that they stored without this flag", at)
		}
	}
	return nil
}

// serveMemcached serves l, a listener of -memcached, with its database.
func (s *Servers) serveMemcached(l net.Listener) error {
	addresses := maps.Collect(s.service.ClientListeners)
	db, _ := s.opts.memcachedDB(addresses[l])
	return s.memcached.ServeDatabase(l, db)
}
