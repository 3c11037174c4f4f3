// Package loadgen has the parts that the load generators in packages loadtest and durability share: generated sessions,
// clients, retries, and the measurement of outages.
package loadgen

import (
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// DefaultRequestTimeout is the default time limit of one request, including the time to connect. It is longer than a
// server's own request timeout, so that a server without a leader has time to respond DISCONNECTED.
const DefaultRequestTimeout = 5 * time.Second

// DefaultMargin is the default tolerance around a session's expiry time. Within this margin, a test accepts the session
// as either present or absent. A tolerance is needed because servers take up to a second to drop an expired session,
// and their clocks may differ slightly.
const DefaultMargin = time.Second

// NewClient returns a client for the server at a, without connecting. The client does not check who owns a Unix socket,
// because the test data is not secret.
func NewClient(a wire.Address, timeout time.Duration) (*client.Client, error) {
	return client.New(a.String(), client.WithDialer(a.Dial),
		client.WithTimeout(timeout), client.WithDialTimeout(timeout))
}
