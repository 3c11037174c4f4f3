package resp_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"os"
	"strings"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// A backend supports all Redis commands. A node, a proxy, a client and a store.Memory are backends.
type backend interface {
	store.Wide
	store.Feed
}

// A loggedStore logs the writes of single records and of transactions. Its other methods are those of the backend.
type loggedStore struct {
	backend
	log *slog.Logger
}

func (s loggedStore) Put(ctx context.Context, key []byte, r wire.Record, c wire.Condition) (uint64, error) {
	version, err := s.backend.Put(ctx, key, r, c)
	s.log.Info("put", "err", err)
	return version, err
}

func (s loggedStore) Erase(ctx context.Context, key []byte, c wire.Condition) error {
	err := s.backend.Erase(ctx, key, c)
	s.log.Info("erase", "err", err)
	return err
}

func (s loggedStore) Commit(ctx context.Context, parts []wire.Part) (uint64, error) {
	version, err := s.backend.Commit(ctx, parts)
	s.log.Info("commit", "parts", len(parts), "err", err)
	return version, err
}

// Ready passes the backend's health on to PING.
func (s loggedStore) Ready() error { return store.Ready(s.backend) }

// Unwrap lets the server find a node's access rules, cluster ID and members.
func (s loggedStore) Unwrap() store.Store { return s.backend }

// This example wraps a store to log its writes. The wrapper keeps the store's transactions, so both writes of the
// MULTI reach the store in one atomic commit.
func Example_wrapStore() {
	records := store.NewMemory(0)
	defer records.Close()
	withoutTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	logger := slog.New(slog.NewTextHandler(os.Stdout, &slog.HandlerOptions{ReplaceAttr: withoutTime}))

	server, err := resp.New(resp.Config{Store: loggedStore{records, logger}})
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	conn, serverConn := net.Pipe()
	defer conn.Close()
	go server.ServeConn(serverConn)

	go fmt.Fprint(conn, "MULTI\r\nSET name alice\r\nHSET roles alice admin\r\nEXEC\r\nQUIT\r\n")
	replies, err := io.ReadAll(conn)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(strings.Fields(string(replies)))
	// Output:
	// level=INFO msg=commit parts=2 err=<nil>
	// [+OK +QUEUED +QUEUED *2 +OK :1 +OK]
}
