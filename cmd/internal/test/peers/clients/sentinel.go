package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

// writeThroughSentinel adds the numbers 0, 1, 2 and so on to a set until the process is killed, and prints each number
// whose write was acknowledged. ports lists the loopback ports of the Sentinels.
func writeThroughSentinel(ctx context.Context, key string, ports []string) error {
	options := &redis.FailoverOptions{MasterName: "mymaster", Password: os.Getenv("REDIS_PASSWORD")}
	for _, port := range ports {
		options.SentinelAddrs = append(options.SentinelAddrs, "127.0.0.1:"+port)
	}
	client := redis.NewFailoverClient(options)
	defer client.Close()
	for n := 0; ctx.Err() == nil; n++ {
		if err := client.SAdd(ctx, key, n).Err(); err != nil {
			fmt.Fprintln(os.Stderr, err)
		} else {
			fmt.Println(n)
		}
		time.Sleep(20 * time.Millisecond)
	}
	return ctx.Err()
}
