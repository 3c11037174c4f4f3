// Clients exercises Go client libraries for Redis and memcached against a server. "make interop" runs it. Usage:
//
//	clients go-redis|gomemcache HOST:PORT leave|find USER
//	clients redsync PORT PORT
//	clients sentinel KEY PORT...
//
// The action "leave" stores a user's session, a counter and many other keys. The action "find" prints "found" or "gone"
// for the session, and checks the other keys. With redsync, clients of two servers compete for one lock. With
// sentinel, go-redis finds its server through Sentinels, and writes until it is killed.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
)

// errWrong reports that the server returned an incorrect result.
var errWrong = errors.New("incorrect response")

// A library writes a user's test data through one client library, and reads the data back.
type library interface {
	leave(ctx context.Context, user string) error
	find(ctx context.Context, user string) (found bool, err error)
}

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "clients:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 3 && args[0] == "redsync" {
		return lock(ctx, "127.0.0.1:"+args[1], "127.0.0.1:"+args[2])
	}
	if len(args) > 2 && args[0] == "sentinel" {
		return writeThroughSentinel(ctx, args[1], args[2:])
	}
	if len(args) != 4 {
		return errors.New("usage: go-redis|gomemcache HOST:PORT leave|find USER, redsync PORT PORT, or " +
			"sentinel KEY PORT")
	}
	var l library
	switch args[0] {
	case "go-redis":
		l = newRedis(args[1])
	case "gomemcache":
		l = newMemcached(args[1])
	default:
		return fmt.Errorf("unknown client library %q", args[0])
	}
	switch args[2] {
	case "leave":
		return l.leave(ctx, args[3])
	case "find":
		found, err := l.find(ctx, args[3])
		switch {
		case err != nil:
			return err
		case found:
			fmt.Println("found")
		default:
			fmt.Println("gone")
		}
		return nil
	}
	return fmt.Errorf("unknown action %q: use \"leave\" or \"find\"", args[2])
}

const session = `{"basket":[1,2,3]}`

// many returns the additional keys that are stored for a user besides the session, and their values.
func many(user string) (keys, values []string) {
	for i := range 50 {
		keys = append(keys, fmt.Sprintf("%s:%d", user, i))
		values = append(values, strings.Repeat("x", i))
	}
	return keys, values
}

// all returns err if it is not nil, and otherwise errWrong if any of the conditions is false.
func all(err error, true ...bool) error {
	for i, ok := range true {
		if err == nil && !ok {
			err = fmt.Errorf("%w: condition number %d is false", errWrong, i+1)
		}
	}
	return err
}
