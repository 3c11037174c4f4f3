package main

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// TestRequestStatistics checks that both the in-memory and the durable store serve the status page, and report recent
// request statistics through /v1/figures and /v1/overview.
func TestRequestStatistics(t *testing.T) {
	for name, args := range map[string][]string{"memory": {"-memory"}, "durable": {"-data", t.TempDir()}} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			p := start(t, append(args, "-listen", "IP:127.0.0.1:0", "-node", "n1", "-timeout", longTimeout, "-admin",
				"IP:127.0.0.1:0")...)
			if code, page := testutil.Page(t, "tcp", p.admins[0], "/"); code != http.StatusOK ||
				!strings.HasPrefix(page, "<!DOCTYPE html>") {
				t.Errorf("the page: %d, %s", code, page)
			}
			c := p.dial()
			testutil.Until(t, func() error {
				wantResponse(t, c, wire.OpGet, []byte("nothing"), "\x01")
				var f loadstats.Figures
				var o admin.Overview
				_, text := testutil.Page(t, "tcp", p.admins[0], "/v1/figures")
				testutil.OK(t, json.Unmarshal([]byte(text), &f))
				_, seen := testutil.Page(t, "tcp", p.admins[0], "/v1/overview")
				testutil.OK(t, json.Unmarshal([]byte(seen), &o))
				switch {
				case f.Recent.Misses == 0 || f.Recent.P99 == 0 || f.Recent.Connections == 0:
					return errors.New(text)
				case len(o.Members) != 1 || o.Members[0].Recent == nil || admin.Stats(o.Members[0].Recent).Misses == 0:
					return errors.New(seen)
				}
				return nil
			})
		})
	}
}
