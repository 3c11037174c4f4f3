package main

import (
	"errors"
	"io"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/cmd/internal/daemon"
	"github.com/distcache/distcache/cmd/internal/frontend"
	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
)

const program = "dc_client"

const intro = `usage: dc_client -server ADDR [flags]

The local proxy for distcache clients. It forwards their requests to a dc_server over one connection.

  one server      dc_client -server cache1:9001
  three           dc_client -server cache1:9001,cache2:9001,cache3:9001
                  uses one server at a time; the others are standbys
  for httpd       dc_client -server cache1:9001 -mintimeout 300000
  as Redis        dc_client -server cache1:9001 -redis 127.0.0.1:6380
  as memcached    dc_client -server cache1:9001 -memcached 127.0.0.1:11211

ADDR is HOST:PORT such as 127.0.0.1:6380, TLS:HOST:PORT with -certs, UNIX:PATH or FD:N.
To listen on all interfaces, use :PORT, IP:PORT or TLS:PORT. The prefix IP: may precede HOST:PORT.`

const defaultListen = "UNIX:/tmp/scache"

// options holds dc_client's settings.
type options struct {
	listen    []wire.Address
	front     *frontend.Options
	servers   []wire.Address // in order of preference
	keepOrder bool
	// sockUser is a user ID, or -1 for none. Before it uses a server's Unix socket, the proxy checks who owns the
	// socket. It trusts sockUser in addition to the users that it trusts by default.
	sockUser   int
	retry      time.Duration
	idle       time.Duration
	timeout    time.Duration
	minTimeout time.Duration
	cacheSize  int64 // in bytes; 0 turns the cache off
	admin      []wire.Address
	tls        *config.TLS
	tickets    ticketOptions
	daemon     *daemon.Options

	settings []config.Setting         // the settings that were given
	fromFile bool                     // a config file was given
	reparse  func() (*options, error) // parses all settings again, for a reload
}

// maxIdle is the largest value allowed for -idle: one year.
const maxIdle = 365 * 24 * time.Hour

func defaults() *options {
	return &options{timeout: proxy.DefaultTimeout, retry: proxy.DefaultRetry, sockUser: -1,
		cacheSize: proxy.DefaultCacheBytes}
}

func (o *options) flags() *config.Set {
	set := config.New(program, intro)
	set.Group("Clients")
	set.Addresses(&o.listen, "listen", "address to listen on for distcache clients; may be repeated; "+
		"defaults to "+defaultListen+" unless another protocol is served")
	set.Duration(&o.timeout, "timeout",
		"maximum duration of a request, after which it fails with DISCONNECTED; "+
			"pipelined commands for one key run in sequence, each with its own timeout; "+
			"dc_client fails over from a silent server after about a third of this time")
	set.Millis(&o.minTimeout, 0, wire.MaxTimeout, "mintimeout",
		"minimum TTL of added sessions; required for Apache httpd's mod_socache_dc, "+
			"which requests less than a second regardless of its configuration")
	set.Millis(&o.idle, 0, maxIdle, "idle", "close client connections after this much idle time; 0 means never")

	o.front = frontend.Flags(set)
	set.Group("Servers")
	set.Addresses(&o.servers, "server", "address of a dc_server (required); repeat the flag or use commas to list "+
		"several, in order of preference; a host name counts as one server per IP address; "+
		"reloaded from the -config file on SIGHUP", "connect")
	set.Bool(&o.keepOrder, "keep-order", "always use the first available server; by default dc_client uses that "+
		"server's cluster leader, if the leader is listed in -server")
	set.Millis(&o.retry, time.Millisecond, time.Hour, "retry",
		"maximum delay between two attempts to connect to a server")
	set.Func("cache-size", "SIZE", bytesize.Syntax, bytesize.Exact(o.cacheSize),
		"memory for the keys of databases that have \"dc_admin limit DB -proxy-cache\"; "+
			"the cache takes at most an eighth of the memory limit; 0 turns it off", o.setCacheSize)

	set.Func("sockuser", "USER", "a user's name or number", "",
		"trust a server's unix socket if this user listens on it; root and the current user are always trusted",
		func(text string) (err error) { o.sockUser, err = daemon.FindUser(text); return err })
	o.tls = set.TLS(true)
	o.tickets.flags(set)
	set.Group("Operation")
	set.Addresses(&o.admin, "admin", "address for the admin HTTP server: /v1/status (server states), "+
		"/metrics (Prometheus), /healthz and /readyz; may be repeated; disabled by default")
	set.File()
	o.daemon = daemon.Flags(set)
	return set
}

// minCacheSize is the smallest value of -cache-size apart from 0. A smaller number probably lacks its unit.
const minCacheSize = 64 << 10

func (o *options) setCacheSize(text string) (err error) {
	o.cacheSize, err = bytesize.Parse(text)
	if err == nil && o.cacheSize != 0 && o.cacheSize < minCacheSize {
		return errors.New("use 0, or at least 64KiB, as in 64MiB")
	}
	return err
}

// cacheBytes returns the value of proxy.Config.CacheBytes under a memory limit, which is 0 if there is none.
func (o *options) cacheBytes(memory int64) int64 {
	switch {
	case o.cacheSize == 0:
		return -1
	case memory == 0:
		return o.cacheSize
	}
	return min(o.cacheSize, memory/8)
}

// parse reads the settings from args, the environment and the config file, and validates them.
func parse(args []string, stdout io.Writer) (*options, error) {
	opts := defaults()
	set := opts.flags()
	if err := set.ParseFlags(args, stdout); err != nil {
		return nil, err
	}
	opts.settings = set.Settings()
	opts.fromFile = set.ConfigFile() != ""
	if len(opts.servers) == 0 {
		return nil, config.Usagef("-server is required: give a dc_server's address, such as -server cache1:9001")
	}
	for _, a := range opts.servers {
		if a.Network() == "tcp" && a.Host() == "" {
			return nil, config.Usagef("-server %v has no host to connect to: use HOST:PORT", a)
		}
		if err := a.CheckDial(); err != nil {
			return nil, config.Usagef("-server: %w", err)
		}
	}
	if len(opts.listen) == 0 && !opts.front.Given() {
		at, err := wire.ParseAddress(defaultListen)
		if err != nil {
			return nil, err
		}
		opts.listen = append(opts.listen, at)
	}
	for _, err := range []error{
		opts.tls.RequireCerts("-listen", opts.listen),
		opts.tls.RequireCerts("-server", opts.servers),
		opts.tls.RequireCerts("-admin", opts.admin),
		opts.front.Check(opts.tls),
		config.CheckNoLoop(append(opts.front.ListenAddrs(), config.ListenAddrs("-listen", opts.listen)...),
			opts.servers),
		config.CheckNoDuplicates("-server", opts.servers),
		opts.tickets.check(set),
		config.CheckNoOverlap(config.ListenAddrs("-listen", opts.listen), opts.front.ListenAddrs(),
			config.ListenAddrs("-admin", opts.admin)),
	} {
		if err != nil {
			return nil, err
		}
	}
	return opts, nil
}
