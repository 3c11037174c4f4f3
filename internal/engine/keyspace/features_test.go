package keyspace_test

import (
	"context"
	"strings"
	"testing"

	"github.com/distcache/distcache/wire"
)

// TestFeaturesFollowTheStore changes a record's expiry while the store loses and regains wide requests, as when a proxy
// moves between nodes of different releases.
func TestFeaturesFollowTheStore(t *testing.T) {
	e, s := newInterceptedEngine(t)
	s.hideNotifications()
	put(t, s, "k", "1")
	var requests []string
	var refusal error // the store's response to wide requests
	s.checkWide = func(context.Context) error {
		requests = append(requests, "probe")
		return refusal
	}
	s.commit = func(ctx context.Context, parts []wire.Part) (uint64, error) {
		if parts[0].Do != wire.DoTouch {
			requests = append(requests, "store")
			return s.Wide.Commit(ctx, parts)
		}
		requests = append(requests, "touch")
		if refusal != nil {
			return 0, refusal
		}
		return s.Wide.Commit(ctx, parts)
	}
	for _, step := range []struct {
		rule    string
		refusal error
		want    string
	}{
		{"the engine asks before it uses a feature", nil, "probe touch"},
		{"it remembers the feature", nil, "touch"},
		{"a refused batch is retried without the feature", wire.UnknownRequest, "touch store"},
		{"the engine then forgets the feature", wire.UnknownRequest, "probe store"},
		{"it does not remember a refusal", nil, "probe touch"},
	} {
		requests, refusal = nil, step.refusal
		err := e.Do(t.Context(), onK(expireK))
		if got := strings.Join(requests, " "); err != nil || got != step.want {
			t.Errorf("%s: got the requests %q and the error %v, want %q", step.rule, got, err, step.want)
		}
	}
}
