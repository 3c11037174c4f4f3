package conformance

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/sessiond"
)

// A diverted embeds the methods of a concrete store, and overrides all its reads and writes with those of another
// store. Go prefers the methods of the field backend, because they are nested less deeply. So a write that bypasses
// the overrides leaves data in the concrete store, and a read that bypasses them finds nothing.
type (
	divertedNode struct {
		backend
		nestedNode
	}
	divertedProxy struct {
		backend
		nestedProxy
	}
	divertedClient struct {
		backend
		nestedClient
	}

	nestedNode   struct{ *raftstore.Store }
	nestedProxy  struct{ *proxy.Proxy }
	nestedClient struct{ *client.Client }
)

// embedders holds one function per concrete store. It returns a wrapper that embeds such a store and diverts its
// requests, and the node that a bypassing write would reach.
var embedders = map[string]func(t *testing.T, to backend) (backend, *raftstore.Store){
	"node": func(t *testing.T, to backend) (backend, *raftstore.Store) {
		node := startNode(t)
		return divertedNode{to, nestedNode{node}}, node
	},
	"follower": func(t *testing.T, to backend) (backend, *raftstore.Store) {
		testutil.Large(t)
		c := testcluster.Start(t, 3)
		c.Newest()
		serveRedis(t, c.Leader().Store) // The leader now accepts forwarded commands.
		return divertedNode{to, nestedNode{c.Followers()[0].Store}}, c.Leader().Store
	},
	"proxy": func(t *testing.T, to backend) (backend, *raftstore.Store) {
		node := startNode(t)
		serveRedis(t, node)
		return divertedProxy{to, nestedProxy{throughProxy(t, node).(*proxy.Proxy)}}, node
	},
	"client": func(t *testing.T, to backend) (backend, *raftstore.Store) {
		node := startNode(t)
		return divertedClient{to, nestedClient{throughClient(t, node).(*client.Client)}}, node
	},
}

// TestEmbeddingWrapperSeesEveryRequest serves a wrapper that embeds a concrete store with each server.
func TestEmbeddingWrapperSeesEveryRequest(t *testing.T) {
	for name, embed := range embedders {
		test := func(t *testing.T, converse func(*testing.T, backend)) {
			wrapper, node := embed(t, backends["memory"](t))
			converse(t, wrapper)
			if n := node.Len(); n != 0 {
				t.Errorf("%d items have bypassed the wrapper", n)
			}
		}
		testutil.RunBubble(t, name+"/distcache", func(t *testing.T) { test(t, converseInDistcache) })
		testutil.RunBubble(t, name+"/redis", func(t *testing.T) { test(t, converseInRedis) })
		testutil.RunBubble(t, name+"/memcached", func(t *testing.T) { test(t, converseInMemcached) })
		t.Run(name+"/sessiond", func(t *testing.T) { // UDP does not work in a bubble.
			testutil.Large(t)
			test(t, converseInSessiond)
		})
	}
}

// converseInDistcache sends concurrent requests through a proxy, which pipelines them over one connection.
func converseInDistcache(t *testing.T, wrapper backend) {
	ctx, p := t.Context(), throughProxy(t, wrapper)
	var wg sync.WaitGroup
	for i := range 32 {
		wg.Go(func() {
			id := fmt.Appendf(nil, "id%d", i)
			check := func(what string, got []byte, err error) {
				if err != nil || string(got) != string(id) {
					t.Errorf("%s of %s: got %q, %v", what, id, got, err)
				}
			}
			check("Add", id, p.Add(ctx, id, id, time.Minute))
			data, err := p.Get(ctx, id)
			check("Get", data, err)
			for _, key := range [][]byte{[]byte("shared"), id} {
				_, err = p.Put(ctx, key, wire.Record{Value: id}, wire.Condition{})
				check("Put", id, err)
			}
			record, err := p.Load(ctx, id, true)
			check("Load", record.Value, err)
		})
	}
	wg.Wait()
}

func serveRedis(t *testing.T, b backend) (dial func() fronttest.Client) {
	s, err := resp.New(resp.Config{Store: b})
	testutil.OK(t, err)
	return fronttest.Host(t, s)
}

// converseInRedis sends commands one at a time, and then again as one pipeline.
func converseInRedis(t *testing.T, wrapper backend) {
	exchanges := [][2]string{
		{"SET a 1", "+OK"}, {"SET a 2", "+OK"}, {"SET b 3", "+OK"}, {"GET a", "$1 2"}, {"GET b", "$1 3"},
		{"INCR a", ":3"}, {"MGET a b", "*2 $1 3 $1 3"}, {"EXISTS a b", ":2"},
		{"MULTI", "+OK"}, {"INCR a", "+QUEUED"}, {"RPUSH list x y", "+QUEUED"}, {"EXEC", "*2 :4 :2"},
		{"HSET hash f v", ":1"}, {"HGET hash f", "$1 v"}, {"LRANGE list 0 -1", "*2 $1 x $1 y"},
		{"EVAL return(redis.call('INCR',KEYS[1])) 1 a", ":5"},
		{"DBSIZE", ":4"}, {"DEL list hash", ":2"}, {"GETDEL b", "$1 3"}, {"GET a", "$1 5"},
	}
	dial := serveRedis(t, wrapper)
	c := dial()
	var commands, replies string
	for _, e := range exchanges {
		command, reply := fronttest.Command(strings.Fields(e[0])...), strings.ReplaceAll(e[1], " ", "\r\n")+"\r\n"
		c.Send(command)
		c.Want(reply)
		commands, replies = commands+command, replies+reply
	}
	c.Send(commands)
	c.Want(replies)

	// Reads from several connections may share a call of the store.
	readers := []fronttest.Client{c, dial(), dial(), dial()}
	for _, r := range readers {
		r.Send(strings.Repeat(fronttest.Command("GET", "a"), 8))
	}
	for _, r := range readers {
		r.Want(strings.Repeat("$1\r\n5\r\n", 8))
	}
}

// converseInMemcached sends one pipeline of commands.
func converseInMemcached(t *testing.T, wrapper backend) {
	s, err := memcache.New(memcache.Config{Store: wrapper})
	testutil.OK(t, err)
	c := fronttest.Host(t, s)()
	c.Send("set a 0 0 1\r\n1\r\nset a 0 0 1\r\n2\r\nadd b 0 0 1\r\n3\r\nincr a 2\r\nget a\r\nget a b\r\ndelete b\r\n")
	c.Want("STORED\r\nSTORED\r\nSTORED\r\n4\r\nVALUE a 0 1\r\n4\r\nEND\r\n" +
		"VALUE a 0 1\r\n4\r\nVALUE b 0 1\r\n3\r\nEND\r\nDELETED\r\n")
}

// converseInSessiond adds a session and reads it.
func converseInSessiond(t *testing.T, wrapper backend) {
	s, err := sessiond.New(sessiond.Config{Store: wrapper})
	testutil.OK(t, err)
	socket, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	testutil.OK(t, err)
	var serving sync.WaitGroup
	serving.Go(func() { s.Serve(socket) })
	defer serving.Wait()
	defer s.Close()
	c, err := net.Dial("udp", socket.LocalAddr().String())
	testutil.OK(t, err)
	defer c.Close()
	testutil.OK(t, c.SetDeadline(time.Now().Add(testutil.Timeout)))

	// A datagram holds the version, the type, the TTL in seconds, the ID and the data. An add has no response.
	id := strings.Repeat("i", 32)
	_, err = c.Write([]byte("\x01\x00\x00\x3c" + id + "data"))
	testutil.OK(t, err)
	testutil.Eventually(t, "the server returns the session", func() bool {
		_, err := c.Write([]byte("\x01\x01\x00\x00" + id))
		testutil.OK(t, err)
		response := make([]byte, 100)
		n, err := c.Read(response)
		testutil.OK(t, err)
		return strings.HasSuffix(string(response[:n]), id+"data")
	})
}
