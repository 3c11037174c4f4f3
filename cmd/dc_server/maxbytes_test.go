package main

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// TestMaxBytes checks that all nodes stay within -max-bytes by evicting the sessions that expire soonest, including
// after a restart with a lower limit.
func TestMaxBytes(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	ctx, servers := startStableCluster(t, "-timeout", longTimeout, "-max-bytes", "6MiB")
	data := bytes.Repeat([]byte("0123456789"), 3000)
	const all = 300
	addMany(t, ctx, servers[0], all, data)
	keepTo := func(limit uint64) {
		t.Helper()
		want := int(limit) / (len(data) + len("id100"))
		for _, s := range servers {
			testutil.Until(t, func() error {
				st, err := s.Status(ctx)
				if err == nil && (st.Bytes > limit || st.Sessions != want) {
					err = fmt.Errorf("%s has %d sessions, %d bytes, want %d", s.Name, st.Sessions, st.Bytes, want)
				}
				return err
			})
			c := connect(t, s)
			for i, want := range map[int]error{all - want: nil, all - want - 1: wire.NotOK} {
				err := retryDisconnected(func() error { return c.Have(ctx, fmt.Append(nil, "id", i)) })
				if err != want {
					t.Errorf("%s: session %d: %v, want %v", s.Name, i, err, want)
				}
			}
		}
	}
	keepTo(6 << 20)
	for _, s := range servers {
		testutil.OK(t, s.Stop())
		s.Command[slices.Index(s.Command, "6MiB")] = "4MiB"
		testutil.OK(t, s.Start())
	}
	waitLeader(t, ctx, servers...)
	keepTo(4 << 20)
}
