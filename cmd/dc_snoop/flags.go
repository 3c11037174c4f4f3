package main

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/cmd/internal/daemon"
	"github.com/distcache/distcache/snoop"
	"github.com/distcache/distcache/wire"
)

const program = "dc_snoop"

const intro = `usage: dc_snoop -listen ADDR -server ADDR [flags]

Relays traffic unchanged between distcache clients and their server, and prints a line
for each request and each response. If the clients use dc_client, give its socket to -server.

  all messages        dc_snoop -listen UNIX:/run/distcache/snoop \
                          -server UNIX:/run/distcache/scache
  failing REMOVEs     dc_snoop ... -op remove -format json |
                          jq 'select(.event == "answer" and .status != "OK")'
  latency summaries   dc_snoop ... -quiet -stats -interval 5

ADDR is HOST:PORT such as 127.0.0.1:9001, TLS:HOST:PORT with -certs, UNIX:PATH or FD:N.
To listen on all interfaces, use :PORT, IP:PORT or TLS:PORT. The prefix IP: may precede HOST:PORT.`

// options holds dc_snoop's settings.
type options struct {
	listen []wire.Address
	server []wire.Address // server holds the values of -server, the address to relay to. Exactly one value is allowed.
	snoop  snoop.Config
	output string // output is the output file's path, or "" for standard output.
	tls    *config.TLS
	daemon *daemon.Options
}

func (o *options) flags() *config.Set {
	o.snoop = snoop.Config{Format: snoop.Text, Interval: 10 * time.Second}
	set := config.New(program, intro)
	set.Group("Connections")
	set.Addresses(&o.listen, "listen", "address to accept clients on; may be repeated; required")
	set.Addresses(&o.server, "server", "address of the server to relay to; required", "connect")

	set.Group("Output")
	set.String(&o.output, "output", "PATH", "the path of a file", "append the output to this file, "+
		"created with mode 0600; by default output goes to standard output, or is discarded with -daemon")
	set.Choice(&o.snoop.Format, []string{snoop.Text, snoop.JSON}, "format", "text: human-readable lines, "+
		"with colours on a terminal unless $NO_COLOR is set; json: one object per line")
	set.List("op", "OP,…", "operations: add, get, remove, have, load, store, erase or clear",
		"show only messages of these operations; may be repeated", o.addOp)
	set.Func("id", "HEX", "the beginning of a session id or a record's key, in pairs of hex digits", "",
		"show only messages whose session id or record key starts with this prefix", o.setID)
	set.Bool(&o.snoop.Quiet, "quiet", "do not print messages and connections; "+
		"still report malformed traffic and an unreachable server")
	set.Bool(&o.snoop.Stats, "stats", "print a summary for each operation at the end, and every -interval; "+
		"it includes traffic that -op and -id filter out")
	set.Func("interval", "SECONDS", "a number of seconds, or a duration such as 1m30s", "10",
		"with -stats, the time between summaries; 0 prints only the final summary", o.setInterval)
	set.Bool(&o.snoop.Data, "data", "add a dump of every payload. DANGER: session data are secrets; "+
		"anyone who has them can decrypt or take over those TLS sessions. "+
		"Without this flag only sizes and the first bytes of session ids are shown")

	o.tls = set.TLS(true)
	set.Group("Operation")
	set.File()
	o.daemon = daemon.Flags(set)
	return set
}

func (o *options) addOp(word string) error {
	op, known := snoop.OpNamed(word)
	if !known {
		return fmt.Errorf("unknown operation %q", word)
	}
	if !slices.Contains(o.snoop.Ops, op) {
		o.snoop.Ops = append(o.snoop.Ops, op)
	}
	return nil
}

// setID parses the -id flag: a hex prefix as shown in the output, with or without trailing dots.
func (o *options) setID(text string) (err error) {
	digits := strings.TrimRight(text, ".")
	id, err := hex.DecodeString(digits)
	switch {
	case digits == "":
		return errors.New("the ID prefix is empty")
	case errors.Is(err, hex.ErrLength):
		return fmt.Errorf("%q has an odd number of digits", text)
	case err != nil:
		return fmt.Errorf("%q is not hex", text)
	case len(id) > wire.MaxKey:
		return fmt.Errorf("the ID prefix is too long: %d bytes, maximum %d", len(id), wire.MaxKey)
	}
	o.snoop.IDPrefix = id
	return nil
}

func (o *options) setInterval(text string) error {
	if n, err := strconv.ParseUint(text, 10, 64); err == nil && n <= uint64(math.MaxInt64/time.Second) {
		o.snoop.Interval = time.Duration(n) * time.Second
		return nil
	}
	d, err := config.ParseDuration(text)
	if err != nil || d < 0 {
		return fmt.Errorf("not %q", text)
	}
	o.snoop.Interval = d
	return nil
}

// parse reads the settings from args, the environment and the configuration file, and validates them.
func parse(args []string, stdout io.Writer) (*options, error) {
	opts := new(options)
	set := opts.flags()
	if err := set.ParseFlags(args, stdout); err != nil {
		return nil, err
	}
	switch {
	case len(opts.listen) == 0:
		return nil, config.Usagef("-listen is required: give an address for clients, such as -listen UNIX:/tmp/scache")
	case len(opts.server) == 0:
		return nil, config.Usagef("-server is required: give the server's address, " +
			"such as -server localhost:9001")
	case len(opts.server) > 1:
		return nil, config.Usagef("-server is given %d times: dc_snoop relays to only one server; "+
			"dc_client accepts several", len(opts.server))
	case set.OnCommandLine("interval") && !opts.snoop.Stats:
		return nil, config.Usagef("-interval needs -stats")
	}
	if err := opts.server[0].CheckDial(); err != nil {
		return nil, config.Usagef("-server: %w", err)
	}
	if err := config.CheckNoOverlap(config.ListenAddrs("-listen", opts.listen)); err != nil {
		return nil, err
	}
	return opts, cmp.Or(opts.tls.RequireCerts("-listen", opts.listen), opts.tls.RequireCerts("-server", opts.server),
		config.CheckNoLoop(config.ListenAddrs("-listen", opts.listen), opts.server))
}
