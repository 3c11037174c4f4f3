package loadgen

import (
	"context"
	"time"

	"github.com/distcache/distcache/internal/base/wait"
)

// A Backoff implements exponential backoff. Its value is the most recent delay, and zero resets it.
type Backoff time.Duration

const (
	minBackoff = Backoff(5 * time.Millisecond)
	maxBackoff = Backoff(100 * time.Millisecond)
)

// next doubles the delay, keeps it between minBackoff and maxBackoff, and returns it.
func (d *Backoff) next() time.Duration {
	*d = min(max(2**d, minBackoff), maxBackoff)
	return time.Duration(*d)
}

// Sleep waits for the next backoff delay, or until ctx is done.
func (d *Backoff) Sleep(ctx context.Context) { wait.For(ctx, d.next()) }
