package serve

import (
	"cmp"
	"errors"
	"fmt"
	"syscall"
	"time"
)

// Limits bound what peers and requests may take up. The zero value of a limit means its default.
type Limits struct {
	// RequestTimeout is the longest that a request may take from its arrival. Then it is answered as failed. With
	// Config.Ordered, the time begins anew when an earlier request on the connection ends in time. Default 2 s.
	RequestTimeout time.Duration
	// MaxConns is the most connections at a time. One more is closed at once, so that its client, a web server in the
	// middle of a handshake, goes on without the cache rather than wait. Default: 65536, or what the open file limit
	// allows when some files are left for other uses. A quarter of them may be in their TLS handshakes. Those make room
	// for others, as package fair has it: whoever has no certificate keeps out nobody who has one.
	MaxConns int
	// MaxInFlight is the most requests at a time on one connection. With so many, the connection is not read. Default
	// 512. Connections that are for many clients may have more; see Conn.ForMany.
	MaxInFlight int
	// MaxRequests is the most requests at a time in the whole server. One more is answered as failed at once. Default
	// 65536.
	MaxRequests int
	// MaxUntaken is the most bytes of answers in the whole server that wait for their clients to take them. Past three
	// quarters of that, a connection with more than its share of them, and more than 64 KiB, is not read. Past the
	// whole, it is closed when it has another answer. Answers to reads wait for room instead, without taking memory:
	// see Call.HasRoom. Default 256 MiB.
	MaxUntaken int
	// MaxHeld is the most bytes of requests in the whole server that are being carried out. Past that, a connection
	// with its share of them, and 64 KiB, is not read until it has less. The same limit holds separately for messages
	// that have not arrived whole; past it, a connection with more than its share of them is closed. Default 256 MiB.
	MaxHeld int
	// MessageTimeout is how long a peer may take to finish a message that it has begun, or a TLS handshake.
	// Default 10 s.
	MessageTimeout time.Duration
	// WriteTimeout is how long a peer may take to accept an answer. With Config.Ordered, the time begins anew when the
	// peer sends something, for ten times as long at most. Default 10 s.
	WriteTimeout time.Duration
	// IdleTimeout is how long a connection may have no request open before it is closed, give or take a half. Default
	// 0: no limit.
	IdleTimeout time.Duration
}

const (
	defaultRequestTimeout = 2 * time.Second
	defaultPeerTimeout    = 10 * time.Second
	defaultMaxInFlight    = 512
	defaultMaxRequests    = 1 << 16
	defaultMaxConns       = 1 << 16
	defaultMaxUntaken     = 256 << 20
	defaultMaxHeld        = 256 << 20
)

// withDefaults checks the limits and sets the defaults.
func (l Limits) withDefaults() (Limits, error) {
	err := errors.Join(
		applyDefault("RequestTimeout", &l.RequestTimeout, defaultRequestTimeout),
		applyDefault("MessageTimeout", &l.MessageTimeout, defaultPeerTimeout),
		applyDefault("WriteTimeout", &l.WriteTimeout, defaultPeerTimeout),
		applyDefault("IdleTimeout", &l.IdleTimeout, 0),
		applyDefault("MaxConns", &l.MaxConns, MaxConns(1)),
		applyDefault("MaxInFlight", &l.MaxInFlight, defaultMaxInFlight),
		applyDefault("MaxRequests", &l.MaxRequests, defaultMaxRequests),
		applyDefault("MaxUntaken", &l.MaxUntaken, defaultMaxUntaken),
		applyDefault("MaxHeld", &l.MaxHeld, defaultMaxHeld),
	)
	return l, err
}

// limit sets a limit to its default unless it is given.
func applyDefault[T int | time.Duration](name string, value *T, deflt T) error {
	if *value < 0 {
		return fmt.Errorf("%s is negative: %v", name, *value)
	}
	*value = cmp.Or(*value, deflt)
	return nil
}

// MaxConns is the default of Limits.MaxConns for each of so many servers in this process. An eighth of the open files,
// and at least 32, are left for other uses.
func MaxConns(servers int) int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return defaultMaxConns
	}
	files := int(min(uint64(limit.Cur), uint64(2*defaultMaxConns*servers)))
	return max(1, min(defaultMaxConns, (files-max(32, files/8))/servers))
}

// maxHandshakes is the most connections whose TLS handshake is under way.
func (l *Limits) maxHandshakes() int { return max(1, l.MaxConns/4) }
