package interop

import (
	"context"
	"net"
	"slices"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/internal/test/testutil"
)

// expectWarnings lets the test cause the warnings of the given kind.
func (f *testCluster) expectWarnings(kind string) {
	f.expectedWarnings = append(f.expectedWarnings, kind)
}

// checkNoWarnings fails the test if an application has caused a warning about clients on a running node or proxy. Such
// a warning lasts ten minutes, so it is enough to check when the applications have finished.
func (f *testCluster) checkNoWarnings(t *testing.T) {
	t.Helper()
	if t.Failed() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout) // t.Context is done in a cleanup.
	defer cancel()
	var found []loadstats.Problem
	testutil.Eventually(t, "the proxies have reconnected to the restarted nodes", func() bool {
		var err error
		found, err = f.nodes.ClientWarnings(ctx)
		testutil.OK(t, err)
		return !slices.ContainsFunc(found, func(p loadstats.Problem) bool { return p.Kind == symptom.KindLastServer })
	})
	for proxy, at := range f.proxyAdmins { // The nodes may not have the proxies' latest reports yet.
		if proxy.Running() {
			found = append(found, proxyProblems(ctx, t, at)...)
		}
	}
	for _, p := range found {
		// Requests fail because the tests stop nodes, and not because of the application.
		isExpected := p.Kind == symptom.KindFailedRequests || slices.Contains(f.expectedWarnings, p.Kind)
		if slices.Contains(symptom.Kinds, p.Kind) && !isExpected {
			t.Errorf("dc_admin check would warn (%s): %s", p.Kind, p.Text)
		}
	}
}

// proxyProblems returns the problems of the proxy whose admin address is at.
func proxyProblems(ctx context.Context, t *testing.T, at string) []loadstats.Problem {
	t.Helper()
	client := admin.NewClient(func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", at)
	})
	defer client.Close()
	status, err := client.Proxy(ctx)
	testutil.OK(t, err)
	return status.Problems
}
