package frontend

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/cmd/internal/daemon"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/sessiond"
	"github.com/distcache/distcache/wire/store"
)

// A protocol is a test client that sends a request in one wire protocol. A "cas" request succeeds only if the key is
// unchanged, or still absent, since the client's last "get" of that key.
type protocol interface {
	do(request) response
}

// connect serves s over all protocols until the test ends, and returns one client per protocol that can use the
// database db.
func connect(t *testing.T, s store.Records, db uint8) []*testClient {
	opts, _, err := parseFlags("-memcached", "IP:1", "-redis", "IP:2", "-sessiond", "UDP:3", "-sessiond-remove")
	testutil.OK(t, err)
	servers := New(opts, new(daemon.Service))
	testutil.OK(t, servers.Open(Config{Store: s, Logger: slog.New(slog.DiscardHandler),
		Registry: prometheus.NewRegistry(), Limits: Limits{IdleTimeout: 24 * time.Hour}}))
	t.Cleanup(func() { servers.Shutdown(context.Background()) })

	pipe := func(s interface{ ServeConn(net.Conn) error }) fronttest.Client {
		ours, theirs := net.Pipe()
		go s.ServeConn(theirs)
		t.Cleanup(func() { ours.Close() })
		return fronttest.Client{TB: t, Conn: ours}
	}
	own, err := client.New("IP:1", client.WithDialer(func(context.Context) (net.Conn, error) {
		return pipe(servers.Distcache).Conn, nil
	}))
	testutil.OK(t, err)
	t.Cleanup(func() { own.Close() })
	resp2 := redisClient{t, workload.NewConn(pipe(servers.redis), testutil.Timeout)}
	resp3 := redisClient{t, workload.NewConn(pipe(servers.redis), testutil.Timeout)}
	resp3.call("HELLO", "3")
	resp2.call("SELECT", fmt.Sprint(db))
	resp3.call("SELECT", fmt.Sprint(db))

	l := testutil.Listen(t, "tcp")
	testutil.Serve(t, l, fronttest.InDatabase(servers.memcached, db))
	memcached := func() fronttest.Client {
		nc := testutil.Dial(t, "tcp", l.Addr().String())
		testutil.OK(t, nc.SetDeadline(time.Time{})) // The test takes longer than the deadline.
		return fronttest.Client{TB: t, Conn: testutil.LimitReads(t, nc)}
	}

	clients := []*testClient{
		{name: "memcached text", protocol: &textClient{memcached(), make(map[string]string)}},
		{name: "memcached meta", protocol: &metaClient{memcached(), make(map[string]string)}},
		{name: "memcached binary", protocol: &binaryClient{memcached(), make(map[string]uint64)}},
		{name: "RESP2", protocol: resp2, redis: true},
		{name: "RESP3", protocol: resp3, redis: true},
		{name: "class 0", protocol: sessionClient{t, own}, sessions: true},
		{name: "stunnel", protocol: stunnelClient{t, servers.sessiond}, sessions: true, silent: true},
	}
	if db == 0 {
		clients = append(clients, &testClient{name: "class 1", protocol: &recordClient{t, own, map[string]uint64{}}})
	}
	return clients
}

// recordClient is a test client that uses the general key-value operations of distcache's own protocol.
type recordClient struct {
	*testing.T
	*client.Client
	versions map[string]uint64
}

func (c *recordClient) do(r request) response {
	ctx, key := c.Context(), []byte(r.key)
	next := wire.Record{Value: []byte(r.value), Flags: r.flags, Timeout: time.Duration(r.ttl) * time.Second}
	var got response
	var err error
	switch r.do {
	case "get":
		next, err = c.Load(ctx, key, true)
		c.versions[r.key] = next.Version
		got.value, got.flags = string(next.Value), next.Flags
	case "set":
		_, err = c.Put(ctx, key, next, wire.Condition{})
	case "add":
		_, err = c.Put(ctx, key, next, wire.Condition{If: wire.IfAbsent})
	case "replace":
		_, err = c.Put(ctx, key, next, wire.Condition{If: wire.IfPresent})
	case "cas":
		same := wire.Condition{If: wire.IfVersion, Version: c.versions[r.key]}
		if same.Version == 0 {
			same.If = wire.IfAbsent
		}
		_, err = c.Put(ctx, key, next, same)
	case "delete":
		err = c.Erase(ctx, key, wire.Condition{})
	default:
		_, err = store.Update(ctx, c, key, func(old *wire.Record) (*wire.Record, error) {
			if old == nil {
				return nil, wire.NotOK
			}
			changed := *old
			switch r.do {
			case "touch":
				changed.Timeout = next.Timeout
			case "append":
				changed.Value = []byte(string(old.Value) + r.value)
			case "incr":
				n, err := strconv.Atoi(string(old.Value))
				if err != nil {
					return nil, wire.NotOK
				}
				by, _ := strconv.Atoi(r.value)
				got.value = strconv.Itoa(n + by)
				changed.Value = []byte(got.value)
			}
			return &changed, nil
		})
	}
	return toResponse(c.T, got, err)
}

// toResponse combines the result of a request with its error. If the server rejected the request, the returned response
// has the field ok set to false. Any other error fails the test.
func toResponse(t *testing.T, got response, err error) response {
	if status := wire.Status(0); errors.As(err, &status) && status != wire.Disconnected {
		return response{}
	}
	testutil.OK(t, err)
	got.ok = true
	return got
}

// textClient speaks memcached's text protocol.
type textClient struct {
	fronttest.Client
	versions map[string]string
}

func (c *textClient) do(r request) response {
	switch r.do {
	case "get":
		c.Send("gets " + r.key + "\r\n")
		var got response
		delete(c.versions, r.key)
		for line := c.Line(); line != "END"; line = c.Line() {
			words := strings.Fields(line) // The line has the form "VALUE key flags size version".
			flags, _ := strconv.ParseUint(words[2], 10, 32)
			c.versions[r.key] = words[4]
			got = response{true, c.Line(), uint32(flags)}
		}
		return got
	case "incr":
		c.Send(fmt.Sprintf("incr %s %s\r\n", r.key, r.value))
		line := c.Line()
		if _, err := strconv.Atoi(line); err != nil {
			return response{}
		}
		return response{ok: true, value: line}
	case "delete":
		c.Send("delete " + r.key + "\r\n")
	case "touch":
		c.Send(fmt.Sprintf("touch %s %d\r\n", r.key, r.ttl))
	default:
		version := c.versions[r.key]
		if r.do != "cas" {
			version = ""
		} else if version == "" {
			r.do = "add"
		}
		c.Send(fmt.Sprintf("%s %s %d %d %d %s\r\n%s\r\n", r.do, r.key, r.flags, r.ttl, len(r.value), version, r.value))
	}
	line := c.Line()
	return response{ok: line == "STORED" || line == "DELETED" || line == "TOUCHED"}
}

// metaClient speaks memcached's meta commands.
type metaClient struct {
	fronttest.Client
	versions map[string]string
}

func (c *metaClient) do(r request) response {
	switch r.do {
	case "get":
		c.Send("mg " + r.key + " v f c\r\n")
	case "incr":
		c.Send(fmt.Sprintf("ma %s v D%s\r\n", r.key, r.value))
	case "delete":
		c.Send("md " + r.key + "\r\n")
	case "touch":
		c.Send(fmt.Sprintf("mg %s T%d\r\n", r.key, r.ttl))
	case "append":
		c.Send(fmt.Sprintf("ms %s %d MA\r\n%s\r\n", r.key, len(r.value), r.value))
	default:
		mode := map[string]string{"set": "MS", "add": "ME", "replace": "MR", "cas": "C" + c.versions[r.key]}[r.do]
		if mode == "C" {
			mode = "ME"
		}
		c.Send(fmt.Sprintf("ms %s %d %s F%d T%d\r\n%s\r\n", r.key, len(r.value), mode, r.flags, r.ttl, r.value))
	}
	words := strings.Fields(c.Line())
	got := response{ok: words[0] == "HD" || words[0] == "VA"}
	if words[0] == "VA" {
		got.value = c.Line()
	}
	if r.do == "get" {
		delete(c.versions, r.key)
		if got.ok { // A hit has the form "VA size fFLAGS cVERSION".
			flags, _ := strconv.ParseUint(words[2][1:], 10, 32)
			got.flags, c.versions[r.key] = uint32(flags), words[3][1:]
		}
	}
	return got
}

// binaryClient speaks memcached's binary protocol.
type binaryClient struct {
	fronttest.Client
	versions map[string]uint64
}

func (c *binaryClient) do(r request) response {
	line := map[string]string{"get": "00", "set": "01", "add": "02", "replace": "03", "cas": "01", "delete": "04",
		"incr": "05", "append": "0e", "touch": "1c"}[r.do]
	switch r.do {
	case "set", "add", "replace", "cas":
		if r.do == "cas" && c.versions[r.key] == 0 {
			line = "02"
		} else if r.do == "cas" {
			line += fmt.Sprintf(" cas=%d", c.versions[r.key])
		}
		line += fmt.Sprintf(" e=%08x%08x v=%s", r.flags, r.ttl, r.value)
	case "append":
		line += " v=" + r.value
	case "touch":
		line += fmt.Sprintf(" e=%08x", r.ttl)
	case "incr":
		by, _ := strconv.Atoi(r.value)
		// The extras of an increment request are the amount, the initial value and the expiry. The expiry ffffffff
		// tells the server not to create a missing key.
		line += fmt.Sprintf(" e=%016x%016xffffffff", by, 0)
	}
	c.Send(fronttest.Binary{}.Request(line + " k=" + r.key))
	head := make([]byte, 24)
	_, err := io.ReadFull(c, head)
	testutil.OK(c, err)
	body := make([]byte, binary.BigEndian.Uint32(head[8:]))
	_, err = io.ReadFull(c, body)
	testutil.OK(c, err)
	got := response{ok: binary.BigEndian.Uint16(head[6:]) == 0}
	if r.do == "get" {
		c.versions[r.key] = binary.BigEndian.Uint64(head[16:])
	}
	switch {
	case got.ok && r.do == "get":
		got.flags, got.value = binary.BigEndian.Uint32(body), string(body[4:])
	case got.ok && r.do == "incr":
		got.value = strconv.FormatUint(binary.BigEndian.Uint64(body), 10)
	}
	return got
}

// redisClient speaks the Redis protocol, RESP2 or RESP3.
type redisClient struct {
	t    *testing.T
	conn *workload.Conn
}

func (c redisClient) do(r request) response {
	set := []string{"SET", r.key, r.value}
	if r.ttl > 0 {
		set = append(set, "EX", strconv.Itoa(r.ttl))
	}
	switch r.do {
	case "get":
		c.call("UNWATCH")
		c.call("WATCH", r.key)
		return c.call("GET", r.key)
	case "incr":
		return c.call("INCRBY", r.key, r.value)
	case "set":
		return response{ok: c.call(set...).ok}
	case "add":
		return response{ok: c.call(append(set, "NX")...).ok}
	case "replace":
		return response{ok: c.call(append(set, "XX")...).ok}
	case "cas":
		c.call("MULTI")
		c.call(set...)
		return response{ok: c.call("EXEC").ok}
	case "append":
		return response{ok: c.call("APPEND", r.key, r.value).ok}
	case "touch":
		if r.ttl == 0 {
			return response{ok: c.call("GETEX", r.key, "PERSIST").ok}
		}
		return response{ok: c.call("EXPIRE", r.key, strconv.Itoa(r.ttl)).value == "1"}
	default:
		return response{ok: c.call("DEL", r.key).value == "1"}
	}
}

// call sends a Redis command and returns the reply. Error and null replies have ok set to false.
func (c redisClient) call(args ...string) response {
	reply, err := c.conn.Do(args...)
	if !errors.As(err, new(workload.ErrorReply)) {
		testutil.OK(c.t, err)
	}
	if err != nil || reply == "nil" {
		return response{}
	}
	return response{ok: true, value: reply}
}

// sessionClient is a test client that stores TLS sessions through distcache's own protocol.
type sessionClient struct {
	*testing.T
	*client.Client
}

func (c sessionClient) do(r request) (got response) {
	id := sessionID(r.key)
	var err error
	switch r.do {
	case "get":
		var data []byte
		data, err = c.Get(c.Context(), id)
		got.value = string(data)
	case "add":
		err = c.Add(c.Context(), id, []byte(r.value), time.Duration(r.ttl)*time.Second)
	case "delete":
		err = c.Remove(c.Context(), id)
	}
	return toResponse(c.T, got, err)
}

// sessionID pads key to 32 bytes, the length of stunnel's session IDs.
func sessionID(key string) []byte { return fmt.Appendf(nil, "%32s", key) }

// stunnelClient speaks stunnel's UDP protocol, in which only get requests receive a response.
type stunnelClient struct {
	*testing.T
	server *sessiond.Server
}

// do executes r on a new UDP socket, and closes the socket afterwards. If the socket stayed open, the goroutine reading
// it would keep the fake clock of synctest from advancing.
func (c stunnelClient) do(r request) response {
	l, err := net.ListenPacket("udp", "127.0.0.1:0")
	testutil.OK(c, err)
	ended := make(chan struct{})
	go func() {
		c.server.Serve(l.(*net.UDPConn))
		close(ended)
	}()
	nc, err := net.Dial("udp", l.LocalAddr().String())
	testutil.OK(c, err)
	defer nc.Close()
	send := func(command byte) {
		head := binary.BigEndian.AppendUint16([]byte{1, command}, uint16(r.ttl))
		_, err := nc.Write(append(append(head, sessionID(r.key)...), r.value...))
		testutil.OK(c, err)
	}
	if r.do != "get" {
		send(map[string]byte{"add": 0, "delete": 2}[r.do])
		r.value = ""
	}
	// Always finish with a get (packet type 1). The server does not respond to writes, so the response to the get is
	// the only sign that the server has read the preceding write.
	send(1)
	b := make([]byte, 1000)
	n, err := testutil.Read(c, nc, b)
	testutil.OK(c, err)
	l.Close()
	<-ended
	return response{ok: b[1] == 0x81, value: string(b[36:n])}
}
