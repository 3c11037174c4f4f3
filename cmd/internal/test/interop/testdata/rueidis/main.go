// Rueidis checks the client-side cache of the rueidis library, which is on by default: rueidis PORT PORT
//
// pubsub_test.go describes the input and output. This is a separate module, so that distcache does not depend on
// rueidis.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"time"

	"github.com/redis/rueidis"
)

// hour is the TTL of the cache, so only an invalidation can end a cached value. It also replaces the default timeouts,
// which can expire on a busy machine.
const hour = time.Hour

func main() {
	var both [2]rueidis.Client
	for i := range both {
		var err error
		both[i], err = rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{"127.0.0.1:" + os.Args[1+i]},
			ConnWriteTimeout: hour, Dialer: net.Dialer{Timeout: hour}})
		check(err)
	}
	for round, lines := 0, bufio.NewScanner(os.Stdin); lines.Scan(); round++ {
		for i, writer := range both {
			value := fmt.Sprint(round, ".", i)
			check(writer.Do(context.Background(), writer.B().Set().Key("rueidis").Value(value).Build()).Error())
			for _, reader := range both {
				awaitCached(reader, value)
			}
		}
		fmt.Println("ok")
	}
}

// awaitCached waits until the client c returns the value want from its own cache.
func awaitCached(c rueidis.Client, want string) {
	for ; ; time.Sleep(10 * time.Millisecond) {
		result := c.DoCache(context.Background(), c.B().Get().Key("rueidis").Cache(), hour)
		got, err := result.ToString()
		check(err)
		if got == want && result.IsCacheHit() {
			return
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
