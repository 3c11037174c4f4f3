package server

import "time"

// Limits bounds the time, connections and memory that clients may use. A zero field selects the default. The servers of
// packages resp and memcache have the same limits.
type Limits struct {
	// RequestTimeout is the maximum time from a request's arrival to its response. A request that takes longer fails.
	// For Redis and memcached clients, the timeout restarts whenever an earlier request on the connection finishes in
	// time. The default is 2 s.
	RequestTimeout time.Duration
	// MaxConns is the maximum number of open connections. Further connections are closed immediately, so that their
	// clients can continue without the cache instead of waiting. The default is 65536, or less if the open file limit
	// is too low.
	MaxConns int
	// MaxInFlight is the maximum number of concurrent requests on one connection. At the limit, the server stops
	// reading from the connection. The default is 512. A proxy's connection may have more.
	MaxInFlight int
	// MaxRequests is the maximum number of concurrent requests in the whole server. Further requests fail immediately.
	// The default is 65536.
	MaxRequests int
	// MaxUntaken is the output buffer limit: the maximum total bytes of responses that clients have not read yet. Near
	// the limit, the server stops reading from the connections that hold more than their share. Above the limit, it
	// may close them. The default is 256 MiB.
	MaxUntaken int
	// MaxHeld is the maximum total bytes of the requests in flight. Above the limit, the server stops reading from the
	// connections that hold more than their share. The default is 256 MiB.
	MaxHeld int
	// MessageTimeout is how long a client may take to finish sending a request, or to complete a TLS handshake. The
	// default is 10 s.
	MessageTimeout time.Duration
	// WriteTimeout is how long a client may take to accept a response. The default is 10 s.
	WriteTimeout time.Duration
	// IdleTimeout is approximately how long a connection may have no request in flight before it is closed. The
	// default, 0, means no limit.
	IdleTimeout time.Duration
}
