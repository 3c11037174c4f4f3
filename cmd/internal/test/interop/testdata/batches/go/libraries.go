package main

import (
	"context"
	"net"
	"slices"

	"github.com/bradfitz/gomemcache/memcache"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
)

func newGomemcache(address string, _ int) operations {
	client := memcache.New(address)
	client.Timeout = timeout
	return operations{
		"get": getEach(func(key string) (string, error) {
			item, err := client.Get(key)
			if err != nil {
				return "", err
			}
			return string(item.Value), nil
		}),
		"multi-get": func(keys []string) (result, error) {
			items, err := client.GetMulti(keys)
			values := make([]string, len(keys))
			for i, key := range keys {
				if item := items[key]; item != nil {
					values[i] = string(item.Value)
				}
			}
			return result{Values: values}, err
		},
	}
}

func newGoRedis(address string, db int) operations {
	ctx := context.Background()
	client := redis.NewClient(&redis.Options{Addr: address, DB: db, ReadTimeout: timeout})
	write := func(batch redis.Pipeliner, keys []string) (r result, err error) {
		for _, key := range keys {
			batch.Set(ctx, key, ownValue(db, key), 0)
		}
		commands, err := batch.Exec(ctx)
		for i, command := range commands {
			if command.Err() == nil {
				r.Stored = append(r.Stored, keys[i])
			}
		}
		return r, err
	}
	return operations{
		"get": getEach(func(key string) (string, error) { return client.Get(ctx, key).Result() }),
		"multi-get": func(keys []string) (r result, err error) {
			replies, err := client.MGet(ctx, keys...).Result()
			for _, reply := range replies {
				value, _ := reply.(string) // A miss is nil.
				r.Values = append(r.Values, value)
			}
			return r, err
		},
		"pipeline":    func(keys []string) (result, error) { return write(client.Pipeline(), keys) },
		"transaction": func(keys []string) (result, error) { return write(client.TxPipeline(), keys) },
	}
}

func newRueidis(address string, db int) operations {
	ctx := context.Background()
	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{address}, SelectDB: db,
		ConnWriteTimeout: timeout, Dialer: net.Dialer{Timeout: timeout}})
	check(err)
	sets := func(keys []string) (commands rueidis.Commands) {
		for _, key := range keys {
			commands = append(commands, client.B().Set().Key(key).Value(ownValue(db, key)).Build())
		}
		return commands
	}
	return operations{
		"get": getEach(func(key string) (string, error) {
			return client.Do(ctx, client.B().Get().Key(key).Build()).ToString()
		}),
		"multi-get": func(keys []string) (result, error) {
			values, err := client.Do(ctx, client.B().Mget().Key(keys...).Build()).AsStrSlice()
			return result{Values: values}, err
		},
		"pipeline": func(keys []string) (r result, err error) {
			for i, reply := range client.DoMulti(ctx, sets(keys)...) {
				if reply.Error() != nil {
					err = reply.Error()
				} else {
					r.Stored = append(r.Stored, keys[i])
				}
			}
			return r, err
		},
		"transaction": func(keys []string) (r result, err error) {
			multi, exec := rueidis.Commands{client.B().Multi().Build()}, rueidis.Commands{client.B().Exec().Build()}
			all := client.DoMulti(ctx, slices.Concat(multi, sets(keys), exec)...)
			replies, err := all[len(all)-1].ToArray()
			for i, reply := range replies {
				if reply.Error() == nil {
					r.Stored = append(r.Stored, keys[i])
				}
			}
			return r, err
		},
	}
}
