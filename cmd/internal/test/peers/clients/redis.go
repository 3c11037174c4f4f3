package main

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
)

type redisClient struct{ *redis.Client }

func newRedis(at string) redisClient { return redisClient{redis.NewClient(&redis.Options{Addr: at})} }

func (c redisClient) leave(ctx context.Context, user string) error {
	var last *redis.IntCmd
	_, err := c.Pipelined(ctx, func(p redis.Pipeliner) error {
		for range 100 {
			last = p.Incr(ctx, user+":count")
		}
		return nil
	})
	if err = all(err, last.Val() == 100); err != nil {
		return err
	}
	keys, values := many(user)
	var pairs []any
	for i, key := range keys {
		pairs = append(pairs, key, values[i])
	}
	if err := c.MSet(ctx, pairs...).Err(); err != nil {
		return err
	}
	return c.Set(ctx, "session:"+user, session, 24*time.Minute).Err()
}

func (c redisClient) find(ctx context.Context, user string) (bool, error) {
	got, err := c.Get(ctx, "session:"+user).Result()
	if errors.Is(err, redis.Nil) {
		return false, nil
	}
	if err = all(err, got == session); err != nil {
		return false, err
	}
	keys, values := many(user)
	found, err := c.MGet(ctx, keys...).Result()
	if err != nil {
		return false, err
	}
	for i, value := range found {
		if value != values[i] {
			return false, all(nil, false)
		}
	}
	// Check that a lock cannot be acquired twice.
	lock := user + ":lock"
	if err := c.Del(ctx, lock).Err(); err != nil {
		return false, err
	}
	first, err := c.SetNX(ctx, lock, "a", time.Minute).Result()
	if err != nil {
		return false, err
	}
	second, err := c.SetNX(ctx, lock, "b", time.Minute).Result()
	if err := all(err, first, !second); err != nil {
		return false, err
	}
	// Run a WATCH transaction on a key that no other client changes.
	return true, c.Watch(ctx, func(tx *redis.Tx) error {
		n, err := tx.Get(ctx, user+":count").Int()
		if err := all(err, n == 100); err != nil {
			return err
		}
		_, err = tx.TxPipelined(ctx, func(p redis.Pipeliner) error {
			return p.Set(ctx, user+":twice", strconv.Itoa(2*n), time.Minute).Err()
		})
		return err
	}, user+":count")
}
