package resp_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/fronttest"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// Load balancers ask PING and INFO. A server whose store does not answer is not one to send clients to.
func TestUnready(t *testing.T) {
	m := store.NewMemory(0)
	defer m.Close()
	s := &fronttest.Unready{Records: m}
	_, addr := start(t, resp.Config{Store: s})
	for _, c := range []struct {
		why        error
		ping, with string // the answers to PING and PING x
		info       []string
	}{
		{nil, "+PONG\r\n", "$1\r\nx\r\n", []string{"role:master", "loading:0"}},
		{fmt.Errorf("%w: no leader", store.ErrDown), "-MASTERDOWN not ready: no leader\r\n",
			"-MASTERDOWN not ready: no leader\r\n", []string{"role:slave", "master_link_status:down", "loading:0"}},
		{fmt.Errorf("%w: 5 log entries", store.ErrBehind), "-LOADING catching up: 5 log entries\r\n",
			"-LOADING catching up: 5 log entries\r\n", []string{"role:slave", "master_link_status:down", "loading:1"}},
	} {
		s.Why = c.why
		p := fronttest.Dial(t, addr)
		p.Send(command("PING"))
		p.Want(c.ping)
		p.Send(command("PING", "x"))
		p.Want(c.with)
		p.Send(command("INFO") + command("QUIT"))
		info := p.Rest()
		for _, line := range c.info {
			if !strings.Contains(info, "\r\n"+line+"\r\n") {
				t.Errorf("%v: INFO does not say %s:\n%s", c.why, line, info)
			}
		}
	}
}

// Clients neither read nor change the records of distcache's own programs.
func TestReservedKeys(t *testing.T) {
	m := store.NewMemory(0)
	defer m.Close()
	own := store.OwnPrefix + "k"
	_, err := m.Put(context.Background(), []byte(own), wire.Record{Value: []byte("9")}, wire.Condition{})
	testutil.OK(t, err)
	_, addr := start(t, resp.Config{Store: m})
	p := fronttest.Dial(t, addr)
	for _, c := range []string{"GET K", "MGET a K", "STRLEN K", "GETRANGE K 0 9", "TTL K", "EXISTS K", "EXISTS a K",
		"SET K 1", "SETEX K 9 1", "MSET a 1 K 1", "INCR K", "INCRBYFLOAT K 1", "APPEND K 1", "GETDEL K",
		"GETEX K PERSIST", "DEL K", "DEL a K", "EXPIRE K 1", "WATCH K"} {
		args := strings.Fields(c)
		for i := range args {
			if args[i] == "K" {
				args[i] = own
			}
		}
		p.Send(command(args...))
		p.Want("-ERR this key is distcache's own\r\n")
	}
	r, err := m.Load(context.Background(), []byte(own), true)
	if err != nil || string(r.Value) != "9" {
		t.Errorf("then the record is %q, %v", r.Value, err)
	}
}

// What monitors read of INFO is there whether the store knows its size or not, as that behind a proxy does not.
func TestInfoForMonitors(t *testing.T) {
	m := store.NewMemory(0)
	defer m.Close()
	for _, c := range []struct {
		store store.Records
		want  []string
	}{
		{m, []string{"db0:keys=1,expires=", ",avg_ttl=", "used_memory:"}},
		{store.Func(func(ctx context.Context, r *store.Request) store.Result { return store.Do(ctx, m, r) }), nil},
	} {
		_, addr := start(t, resp.Config{Store: c.store})
		p := fronttest.Dial(t, addr)
		p.Send(command("SET", "a", "b"))
		p.Want("+OK\r\n")
		p.Send(command("INFO") + command("CLIENT", "INFO") + command("QUIT"))
		got := p.Rest()
		for _, want := range append(c.want, "blocked_clients:0", "maxmemory:0", "maxmemory_policy:volatile-ttl",
			" addr=127.", " laddr="+addr+" ", " age=0 ", " qbuf=") {
			if !strings.Contains(got, want) {
				t.Errorf("no %s in:\n%s", want, got)
			}
		}
	}
}
