package main

import (
	"io"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/routing/topology"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

func TestStatusPageURL(t *testing.T) {
	for _, test := range []struct{ admins, advertise, want string }{
		{"UNIX:/run/admin.sock", "h1:7001", ""},
		{"UNIX:/run/admin.sock TLS:9003", "h1:7001", "https://h1:9003/"},
		{"TLS:9003", "", ""},
		{"IP:127.0.0.1:9003", "h1:7001", ""},
		{"IP:127.0.0.1:9003", "127.0.0.1:7001", "http://127.0.0.1:9003/"},
		{"IP:[::1]:9003", "localhost:7001", "http://[::1]:9003/"},
	} {
		var admins []wire.Address
		for text := range strings.FieldsSeq(test.admins) {
			admins = append(admins, testutil.Address(t, text))
		}
		if got := statusPageURL(admins, test.advertise); got != test.want {
			t.Errorf("%s: got %q, want %q", test.admins, got, test.want)
		}
	}
}

func TestRedisAddresses(t *testing.T) {
	const peer = "-insecure-peer -peer h1:7001 "
	for _, test := range []struct{ flags, want string }{
		{"-redis IP:6379", ""},
		{"-redis IP:6379 -redis-advertise outside:16379", "IP:outside:16379"},
		{peer + "-redis IP:6379", "IP:h1:6379"},
		{peer + "-redis IP:0.0.0.0:6379 -advertise [fd00::1]:7001", "IP:[fd00::1]:6379"},
		{peer + "-redis UNIX:/run/redis.sock -redis IP:127.0.0.1:6379", ""},
		{peer + "-redis IP:127.0.0.1:6379 -redis IP:10.0.0.1:6380", "IP:10.0.0.1:6380"},
		{peer + "-certs dir -redis TLS:6380 -redis IP:6379", "IP:h1:6379,TLS:h1:6380"},
		{peer + "-certs dir -redis TLS:6380 -redis IP:6379 -redis-advertise TLS:outside:1", "IP:h1:6379,TLS:outside:1"},
		{"-listen IP:9001 -redis-advertise h:1", "error: no effect without -redis"},
		{"-redis IP:6379 -redis-advertise IP:6379", "error: needs a host and a port"},
		{"-redis IP:6379 -redis-advertise UNIX:/run/redis.sock", "error: needs a host and a port"},
		{"-redis IP:6379 -redis-advertise TLS:h:6379", "error: matches no -redis listener"},
		{"-redis IP:6379 -redis-advertise h:1 -redis-advertise h:2", "error: at most one address"},
		{"-listen IP:9001 -sentinel cache", "error: no effect without -redis"},
		{"-redis IP:6379 -sentinel " + strings.Repeat("m", 257), "error: a master name has 1 to 256 bytes"},
	} {
		opts, err := parse(append(strings.Fields(test.flags), "-node", "n1", "-data", t.TempDir()), io.Discard)
		problem, fails := strings.CutPrefix(test.want, "error: ")
		if fails != (err != nil) || fails && !strings.Contains(err.Error(), problem) {
			t.Errorf("%s: got the error %v, want %q", test.flags, err, test.want)
		} else if !fails {
			if got := topology.NewAddresses(opts.storeConfig().Redis).String(); got != test.want {
				t.Errorf("%s: got %q, want %q", test.flags, got, test.want)
			}
		}
	}
}
