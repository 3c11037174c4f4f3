package main

import (
	"context"
	"errors"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
)

// lock checks that a redsync lock is mutually exclusive between clients of the servers here and there.
func lock(ctx context.Context, here, there string) error {
	var both [2]*redsync.Mutex
	for i, at := range []string{here, there} {
		pool := goredis.NewPool(newRedis(at).Client)
		both[i] = redsync.New(pool).NewMutex("redsync", redsync.WithExpiry(time.Minute), redsync.WithTries(1))
	}
	if err := both[0].LockContext(ctx); err != nil {
		return err
	}
	var taken *redsync.ErrTaken
	second := both[1].LockContext(ctx)
	extended, err := both[0].ExtendContext(ctx)
	if err := all(err, errors.As(second, &taken), extended); err != nil {
		return err
	}
	unlocked, err := both[0].UnlockContext(ctx)
	if err := all(err, unlocked); err != nil {
		return err
	}
	if err := both[1].LockContext(ctx); err != nil {
		return err
	}
	unlocked, err = both[1].UnlockContext(ctx)
	return all(err, unlocked)
}
