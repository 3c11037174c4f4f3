package interop

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

// library returns a program that exercises a client library by running the script testdata/users-of-<name>.
func library(name, store, interpreter, pkg string) program {
	return program{name: name, needs: []string{interpreter, pkg}, store: store,
		visits: scripts(name, store, func() []string {
			file, _ := filepath.Glob("testdata/users-of-" + name + ".*")
			return append([]string{interpreter}, file...)
		})}
}

// scripts returns a function that builds a test scenario around an external command. The command runs once to write a
// user's state, and again to look it up. Its arguments are the cache's address, the action ("leave" to write, "find" to
// look up), and a user name.
func scripts(name, store string, command func() []string) func(*testing.T, [2]string, [2]endpoints) []*visit {
	return func(_ *testing.T, _ [2]string, places [2]endpoints) []*visit {
		var users atomic.Int32
		act := func(ctx context.Context, at endpoints, what string) (string, error) {
			address := at.memcached
			if store == "redis" {
				address = at.redis
			}
			args := append(command(), address, what, fmt.Sprintf("%s-%d", name, users.Load()))
			out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput()
			if ctx.Err() != nil {
				return "", ctx.Err()
			}
			said := strings.TrimSpace(string(out))
			if err != nil {
				return "", fmt.Errorf("%w: %s", err, said[max(0, len(said)-300):])
			}
			return said, nil
		}
		return []*visit{{name: name, heavy: true,
			write: func(ctx context.Context) error {
				users.Add(1)
				_, err := act(ctx, places[0], "leave")
				return err
			},
			lookup: func(ctx context.Context) (bool, error) {
				said, err := act(ctx, places[1], "find")
				return said == "found", err
			},
		}}
	}
}

// goLibrary returns a program that exercises a Go client library by running cmd/internal/test/peers/clients. That
// command is in a separate module, so that distcache does not depend on these libraries.
func goLibrary(name, store string) program {
	return program{name: name, needs: []string{goClients()}, store: store,
		visits: scripts(name, store, func() []string { return []string{goClients(), name} })}
}

func goClients() string { return filepath.Join(scratch, "clients") }
