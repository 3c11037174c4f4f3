package main

import (
	"context"
	"errors"
	"time"

	"github.com/bradfitz/gomemcache/memcache"
)

type memcachedClient struct{ *memcache.Client }

func newMemcached(at string) memcachedClient {
	c := memcache.New(at)
	c.Timeout = time.Minute // the default of half a second is too short for a leader election
	return memcachedClient{c}
}

func (c memcachedClient) leave(_ context.Context, user string) error {
	if err := c.Add(&memcache.Item{Key: user + ":count", Value: []byte("0")}); err != nil {
		return err
	}
	for i := range 20 {
		n, err := c.Increment(user+":count", 1)
		if err := all(err, n == uint64(i+1)); err != nil {
			return err
		}
	}
	keys, values := many(user)
	for i, key := range keys {
		if err := c.Set(&memcache.Item{Key: key, Value: []byte(values[i]), Flags: uint32(i)}); err != nil {
			return err
		}
	}
	return c.Set(&memcache.Item{Key: "session:" + user, Value: []byte(session), Expiration: 1440})
}

func (c memcachedClient) find(_ context.Context, user string) (bool, error) {
	got, err := c.Get("session:" + user)
	if errors.Is(err, memcache.ErrCacheMiss) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	n, err := c.Increment(user+":count", 0)
	if err := all(err, string(got.Value) == session, n == 20); err != nil {
		return false, err
	}
	keys, values := many(user)
	found, err := c.GetMulti(keys)
	if err := all(err, len(found) == len(keys)); err != nil {
		return false, err
	}
	for i, key := range keys {
		if item := found[key]; string(item.Value) != values[i] || item.Flags != uint32(i) {
			return false, all(nil, false)
		}
	}
	// Check that a lock cannot be acquired twice, and that a compare-and-swap based on a stale read fails.
	lock := &memcache.Item{Key: user + ":lock", Value: []byte("a"), Expiration: 60}
	if err := c.Delete(lock.Key); err != nil && !errors.Is(err, memcache.ErrCacheMiss) {
		return false, err
	}
	if err := c.Add(lock); err != nil {
		return false, err
	}
	second := c.Add(lock)
	read, err := c.Get(lock.Key)
	if err := all(err, errors.Is(second, memcache.ErrNotStored)); err != nil {
		return false, err
	}
	first := c.CompareAndSwap(read)
	return true, all(first, errors.Is(c.CompareAndSwap(read), memcache.ErrCASConflict))
}
