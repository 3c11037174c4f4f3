package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

func TestLimitNeedsACluster(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		serve(t, admin.Memory{Name: "n1", Sessions: func() int { return 0 }})
		for _, args := range []string{"limit list", "limit 1 -keep"} {
			err := run(t.Context(), strings.Fields(args), io.Discard, io.Discard)
			if got := errorOutput(t, err); !strings.Contains(got, "keeps sessions in memory only") {
				t.Errorf("%s: got %q", args, got)
			}
		}
	})
}

func TestLimitListNamesTheWriters(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		const header, first, second = " DB KEYS MAX KEYS SIZE MAX SIZE POLICY EVICTED", " 1 5 - 9 B - refuse 0",
			" 2 1 - 1 B - refuse 0"
		var rules atomic.Value
		serveHandler(t, func(w http.ResponseWriter, r *http.Request) {
			switch r.URL.Path {
			case "/v1/limits":
				fmt.Fprint(w, `{"databases": [{"db": 1, "keys": 5, "bytes": 9}, {"db": 2, "keys": 1, "bytes": 1}]}`)
			case "/v1/access":
				if rules.Load() == nil {
					w.WriteHeader(http.StatusForbidden)
					return
				}
				policy := access.Policy{Rules: rules.Load().(map[string]access.Rule)}
				json.NewEncoder(w).Encode(admin.Access{Policy: policy})
			default:
				fmt.Fprint(w, `{"role": "leader"}`)
			}
		})
		expectTable(t, "limit list", header, first, second)
		rules.Store(map[string]access.Rule{"root": {All: true}})
		expectTable(t, "limit list", header, first, second)
		one := access.Grant{Databases: []int{1}}
		rules.Store(map[string]access.Rule{"shop": {Write: one}, "jobs-*": {Write: one}, "reader": {Read: one}})
		expectTable(t, "limit list", header+" WRITTEN BY", first+" jobs-*, shop", second+" -")
	})
}

func TestDeclaresCache(t *testing.T) {
	for name, c := range map[string]struct {
		old  raftstore.Limit
		req  admin.LimitRequest
		want bool
	}{
		"first limit":    {req: admin.LimitRequest{MaxKeys: new(int64(9))}, want: true},
		"no longer kept": {raftstore.Limit{MaxBytes: 9, Keep: true}, admin.LimitRequest{Keep: new(false)}, true},
		"higher limit":   {old: raftstore.Limit{MaxKeys: 5}, req: admin.LimitRequest{MaxKeys: new(int64(9))}},
		"kept":           {req: admin.LimitRequest{MaxKeys: new(int64(9)), Keep: new(true)}},
		"only flushes":   {req: admin.LimitRequest{AllowFlush: new(true)}},
	} {
		if got := declaresCache(c.old, &c.req); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestSmallByteLimitNeedsAUnit(t *testing.T) {
	for text, want := range map[string]int64{"0": 0, "512B": 512, "512 MiB": 512 << 20, "1048576": 1 << 20} {
		if got, err := parseByteLimit(text); got != want || err != nil {
			t.Errorf("%q: got %d and %v, want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"512", "+512", "1048575"} {
		err := run(t.Context(), []string{"limit", "1", "-max-bytes", text}, io.Discard, io.Discard)
		if got := errorOutput(t, err); !strings.Contains(got, "needs a unit") {
			t.Errorf("%q: got %q", text, got)
		}
	}
}

func TestPolicyOf(t *testing.T) {
	for _, c := range []struct {
		limit            raftstore.Limit
		isClusterLimited bool
		want             string
	}{
		{raftstore.Limit{AllowFlush: true}, false, "refuse"},
		{raftstore.Limit{}, true, "evict"},
		{raftstore.Limit{MaxKeys: 1}, false, "evict"},
		{raftstore.Limit{MaxBytes: 1}, false, "evict"},
		{raftstore.Limit{MaxKeys: 1, Keep: true}, true, "keep"},
	} {
		if got := policyOf(raftstore.Database{Limit: c.limit}, c.isClusterLimited); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
