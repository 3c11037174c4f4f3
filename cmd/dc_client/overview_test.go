package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/store"
)

// TestOverview checks that the proxy serves its status page, and that /v1/overview lists the servers and reports the
// unreachable server as a problem.
func TestOverview(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := testutil.ShortDir(t)
		store := store.NewMemory(0)
		defer store.Close()
		serve(t, dir+"/s1", store)
		start(t, "-listen", "UNIX:"+dir+"/c", "-server", "UNIX:"+dir+"/s1", "-server", "UNIX:"+dir+"/s2", "-admin",
			"UNIX:"+dir+"/admin")
		if code, page := testutil.Page(t, "unix", dir+"/admin", "/"); code != http.StatusOK ||
			!strings.HasPrefix(page, "<!DOCTYPE html>") {
			t.Errorf("GET / = %d, %s; want 200 and HTML", code, page)
		}
		testutil.Until(t, func() error {
			var o struct {
				Problems []loadstats.Problem
				Servers  []struct {
					Name string
					Used bool
				}
			}
			getJSON(t, dir+"/admin", "/v1/overview", &o)
			if len(o.Servers) != 2 || !o.Servers[0].Used || len(o.Problems) != 1 ||
				o.Problems[0].Node != o.Servers[1].Name {
				return fmt.Errorf("%+v", o)
			}
			return nil
		})
	})
}
