package main

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/loadgen"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// searchThroughServer calls searchStore for a server of s.
func searchThroughServer(t *testing.T, s store.Store) (db uint8, found bool, err error) {
	front, err := server.New(server.Config{Store: s})
	testutil.OK(t, err)
	defer front.Close()
	c, err := client.New("IP:1", client.WithDialer(func(context.Context) (net.Conn, error) {
		ours, theirs := net.Pipe()
		go front.ServeConn(theirs)
		return ours, nil
	}))
	testutil.OK(t, err)
	defer c.Close()
	return searchStore(t.Context(), c)
}

func storeKey(t *testing.T, m *store.Memory, db uint8, key []byte) {
	t.Helper()
	_, err := m.Commit(t.Context(), []wire.Part{{Do: wire.DoStore, DB: db, Key: key}})
	testutil.OK(t, err)
}

func TestSearchFindsOnlyApplicationKeys(t *testing.T) {
	digest := sha256.Sum256(nil) // It has the length of a test's key.
	for name, db := range map[string]uint8{"among test records": 0, "in the last database": wire.Databases - 1} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			m := newMemory(t)
			corpus, err := loadgen.NewCorpus(1, 1, 1)
			testutil.OK(t, err)
			for n := range uint64(3 * keysPerScan) {
				storeKey(t, m, 0, corpus.ID(nil, n))
			}
			storeKey(t, m, 0, []byte(internalkey.Functions))
			testutil.OK(t, m.Add(t.Context(), []byte("session"), []byte("secret"), time.Hour))
			if _, found, err := searchThroughServer(t, m); found || err != nil {
				t.Errorf("without an application: got %v, %v", found, err)
			}
			storeKey(t, m, db, digest[:])
			if got, found, err := searchThroughServer(t, m); got != db || !found || err != nil {
				t.Errorf("got database %d, %v, %v", got, found, err)
			}
		})
	}
}

// A scanStore responds to the scans of database 3 with scan.
type scanStore struct {
	store.Keyspace
	scan func() (next uint64, err error)
}

func (s scanStore) Scan(_ context.Context, db uint8, _ uint64, _ int, _ []byte) ([]store.Found, uint64, error) {
	if db != 3 {
		return nil, 0, nil
	}
	next, err := s.scan()
	return nil, next, err
}

// serveLikeTheOriginal acts as an empty C server, which closes the connection after a request for records.
func serveLikeTheOriginal(nc net.Conn) {
	defer nc.Close()
	const isResponse, class, length = 4, 9, 12 // offsets in the header
	for header := make([]byte, length+2); ; {
		if _, err := io.ReadFull(nc, header); err != nil || header[class] != 0 {
			return
		}
		io.CopyN(io.Discard, nc, int64(binary.BigEndian.Uint16(header[length:])))
		header[isResponse] = 1
		nc.Write(append(header[:length:length], 0, 1, byte(wire.NotOK)))
	}
}

func TestSearchPassesTheOriginalServer(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		l := testutil.Listen(t, "tcp")
		defer l.Close()
		go func() {
			for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
				go serveLikeTheOriginal(nc)
			}
		}()
		at := testutil.At(t, l)
		if _, found, err := searchServer(t.Context(), at); found || err != nil {
			t.Errorf("got %v, %v", found, err)
		}
		p, err := proxy.New(proxy.Config{Servers: []proxy.Server{proxy.At(at)}})
		testutil.OK(t, err)
		defer p.Close()
		synctest.Sleep(time.Second)
		if _, found, err := searchThroughServer(t, p); found || err != nil {
			t.Errorf("through a proxy: got %v, %v", found, err)
		}
	})
}

func TestSearchFailsIfTheStoreWillNotSay(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := newMemory(t)
		for name, test := range map[string]struct {
			store store.Store
			want  error
		}{
			"only sessions":     {struct{ store.Store }{m}, nil},
			"16 databases":      {struct{ store.Keyspace }{m}, nil},
			"records, no scans": {struct{ store.Records }{m}, wire.UnknownRequest},
			"a hidden database": {scanStore{m, func() (uint64, error) { return 0, wire.Denied }}, wire.Denied},
		} {
			if _, found, err := searchThroughServer(t, test.store); found || !errors.Is(err, test.want) {
				t.Errorf("%s: got %v, %v; want %v", name, found, err, test.want)
			}
		}
		endless := scanStore{m, func() (uint64, error) { time.Sleep(time.Second); return 1, nil }}
		if _, _, err := searchThroughServer(t, endless); err == nil || !strings.Contains(err.Error(), "takes more") {
			t.Errorf("an endless scan returns %v", err)
		}
	})
}

func TestBenchRefusesAStoreInUse(t *testing.T) { testutil.Bubble(t, testBenchRefusesAStoreInUse) }

func testBenchRefusesAStoreInUse(t *testing.T) {
	used := newMemory(t)
	storeKey(t, used, 2, []byte("login"))
	unused, live := serve(t, newMemory(t)), serve(t, used)
	for _, test := range []struct{ flags, refusal string }{
		{"-connect " + unused + " -mix store=1,load=1", ""},
		{"-connect " + unused, ""}, // The records of the first run are still there.
		{"-connect " + unused + "," + live, live + " has keys in database 2"},
		{"-connect " + serve(t, struct{ store.Records }{used}), "cannot tell whether"},
		{"-force -connect " + live, ""},
	} {
		before := used.Len()
		status, _, errs := dcTest(t.Context(), strings.Fields("-bench -sessions 5 -duration 150ms "+test.flags)...)
		isRefused := status == 1 && strings.Contains(errs, test.refusal) && strings.Contains(errs, "-force")
		if test.refusal == "" && status != 0 || test.refusal != "" && (!isRefused || used.Len() != before) {
			t.Errorf("%s: got status %d:\n%s", test.flags, status, errs)
		}
	}
}
