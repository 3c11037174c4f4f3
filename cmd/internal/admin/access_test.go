package admin

import (
	"net/http"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestBrowsersMayOnlyReadOnTheSocket(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		for name, c := range map[string]struct {
			header http.Header
			want   int
		}{
			"another site":        {http.Header{"Origin": {"https://other.example"}}, http.StatusForbidden},
			"DNS rebinding":       {http.Header{"Origin": {"http://any.example"}}, http.StatusForbidden},
			"a hidden origin":     {http.Header{"Origin": {"null"}}, http.StatusForbidden},
			"only fetch metadata": {http.Header{"Sec-Fetch-Site": {"same-origin"}}, http.StatusForbidden},
			"curl":                {http.Header{}, http.StatusOK},
			"Node.js":             {http.Header{"Sec-Fetch-Mode": {"cors"}}, http.StatusOK},
			"PowerShell":          {http.Header{"User-Agent": {"Mozilla/5.0 PowerShell/7"}}, http.StatusOK},
		} {
			node := newFake()
			_, client := serve(t, node, "unix")
			send := func(method, path string) int {
				req, err := http.NewRequestWithContext(t.Context(), method, "http://any.example"+path,
					strings.NewReader("{}"))
				testutil.OK(t, err)
				req.Header = c.header
				resp, err := client.http.Do(req)
				testutil.OK(t, err)
				resp.Body.Close()
				return resp.StatusCode
			}
			if got := send("GET", "/v1/overview"); got != http.StatusOK {
				t.Errorf("%s: a read got status %d", name, got)
			}
			got := send("POST", "/v1/leave")
			if wasExecuted := len(node.calls) > 0; got != c.want || wasExecuted != (c.want == http.StatusOK) {
				t.Errorf("%s: a change got status %d; executed: %t", name, got, wasExecuted)
			}
		}
	})
}
