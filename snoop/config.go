package snoop

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"syscall"
	"time"

	"github.com/distcache/distcache/wire"
)

// These are the output formats for Config.Format.
const (
	Text = "text" // human-readable lines
	JSON = "json" // one JSON object per line
)

// A Config configures a [Snooper]. Dial and Output are required. For all other fields, the zero value selects the
// default.
type Config struct {
	// Dial connects to the server. It is called once per client connection.
	Dial func(context.Context) (net.Conn, error)
	// Unanswered, if not nil, diagnoses why the server closed a connection without responding to any request. It
	// returns the likely cause, which is added to the output, or nil if the cause is unknown.
	Unanswered func(context.Context) error
	// Output receives the output. It is written by one goroutine at a time, in complete lines.
	Output io.Writer
	// Logger reports output failures and connections that cannot be accepted. If nil, nothing is logged.
	Logger *slog.Logger

	// Format is Text or JSON. The default is Text.
	Format string
	// Colour enables terminal colours in text output.
	Colour bool
	// Data adds a dump of every payload to the output. This reveals secrets: session data and the values of records.
	Data bool
	// Quiet suppresses the lines about messages and connections. Malformed traffic and failures to reach the server are
	// still reported.
	Quiet bool
	// Ops, if not empty, limits the output to messages of these operations. Lines about connections are then omitted.
	Ops []wire.Op
	// IDPrefix, if not empty, limits the output to messages whose session ID or record key starts with it. A request
	// with forwarded Redis commands is shown if any of their keys does. Lines about connections are then omitted.
	IDPrefix []byte
	// Stats prints a summary of all traffic, including filtered traffic, when Run ends.
	Stats bool
	// Interval is the time between periodic summaries if Stats is set. Each covers the traffic since the previous
	// summary. Zero means that only the final summary is printed.
	Interval time.Duration

	// DialTimeout limits a client's TLS handshake and, separately, the time to connect to the server. The default is 5
	// s.
	DialTimeout time.Duration
	// MaxConns limits concurrent client connections; further connections are closed immediately. The default is 32768,
	// or fewer if the open file limit requires it.
	MaxConns int
	// MaxQueue limits the bytes buffered for Output; further lines are dropped. The default is 4 MiB.
	MaxQueue int
}

const (
	defaultDialTimeout = 5 * time.Second
	defaultMaxConns    = 1 << 15
	defaultMaxQueue    = 4 << 20
)

func (c Config) withDefaults() (Config, error) {
	switch {
	case c.Dial == nil:
		return c, errors.New("snoop: Config.Dial is required")
	case c.Output == nil:
		return c, errors.New("snoop: Config.Output is required")
	case len(c.IDPrefix) > wire.MaxKey:
		return c, fmt.Errorf("snoop: Config.IDPrefix must be at most %d bytes, not %d", wire.MaxKey, len(c.IDPrefix))
	case c.Interval < 0 || c.DialTimeout < 0 || c.MaxConns < 0 || c.MaxQueue < 0:
		return c, errors.New("snoop: Interval, DialTimeout, MaxConns and MaxQueue must not be negative")
	}
	c.Format = cmp.Or(c.Format, Text)
	if c.Format != Text && c.Format != JSON {
		return c, fmt.Errorf("snoop: unknown format %q in Config.Format: use %q or %q", c.Format, Text, JSON)
	}
	for _, op := range c.Ops {
		if i := indexOf(op); i >= operations || opAt(i) != op {
			return c, fmt.Errorf("snoop: unknown operation %d in Config.Ops", op)
		}
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	c.DialTimeout = cmp.Or(c.DialTimeout, defaultDialTimeout)
	c.MaxConns = cmp.Or(c.MaxConns, maxConns())
	c.MaxQueue = cmp.Or(c.MaxQueue, defaultMaxQueue)
	return c, nil
}

// maxConns returns the default for Config.MaxConns. Each client needs two file descriptors, and 32 are reserved for
// other uses.
func maxConns() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return defaultMaxConns
	}
	files := int(min(limit.Cur, 4*defaultMaxConns))
	return max(1, min(defaultMaxConns, (files-32)/2))
}
