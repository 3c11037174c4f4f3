package accessrules

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

func TestClientsCommand(t *testing.T) {
	n := startRealNode(t)
	n.connect(n.redis, "blog", "SELECT 3", "SET k v", "PUBLISH a m")
	n.connect(n.redis, "shop", "GET k")
	n.connect(n.redis, "ops", "PING")
	n.answer("eye", "GET /metrics")
	run := func(args, want string) {
		t.Helper()
		out, status := n.run(args)
		lines := slices.DeleteFunc(strings.Split(out, "\n"), func(line string) bool {
			return !strings.Contains(line, "warning") || strings.Contains(line, "-listener-name")
		})
		if got := strings.Join(lines, "\n"); status != 0 || !strings.HasSuffix(got, want) || want == "" && got != "" {
			t.Errorf("dc_admin %s: status %d, want the warning %q:\n%s", args, status, want, out)
		}
	}
	run("access allow blog* -db 3", "which holds 1 key and belonged to no rule.")
	run("access allow blog* -db 3", "")
	run("access allow Shop* -db 0", "Shop* matches no connected client. Did you mean shop?")
	run("access block sohp -json", "Did you mean shop?")
	run("access block forum", `"dc_admin clients" lists their names.`)
	run("access default none", "have no rule, and are now shut out: shop.")
	run("access block eye", "")
	n.connect(n.redis, "shop", "HELLO 2").Want("GET k", fronttest.NoPerm)
	out, _ := n.run("clients")
	out, period, _ := strings.Cut(out, "USED is complete only since ")
	if !strings.Contains(period, "s ago") {
		t.Errorf("dc_admin clients gives the period %q", period)
	}
	out = regexp.MustCompile(`[\d-]{10} [\d:]{8}`).ReplaceAllString(out, "YYYY-MM-DD hh:mm:ss")
	if want := `NAME   VERSION   CONNECTIONS   REQUESTS   REFUSALS   USED              MAY USE
blog   -         1             2          0          -db 3 -channels   -db 3 (from blog*)
eye    -         0             0          0          -                 nothing (blocked)
ops    -         1             0          0          -                 the role admin
shop   -         2             2          1          -db 0             nothing (from the default)

NAME   LAST REFUSED              LACKED
shop   YYYY-MM-DD hh:mm:ss UTC   read access to database 0
`; out != want {
		t.Errorf("dc_admin clients:\n%s\nwant:\n%s", out, want)
	}
	n.want("clients -json", 0, `"role": "monitor"`)
	n.want("clients blog", 2, "")
}

// TestNodeWithoutALeaderServesNoAdministrator cuts off a node, which may then miss the block of any certificate.
func TestNodeWithoutALeaderServesNoAdministrator(t *testing.T) {
	for name, status := range map[string]int{"no rules": 200, "rules": 503, "restarted": 503} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			s := testsite.Start(t, 3)
			n := s.Followers()[0]
			if name == "rules" {
				s.Change(func(p *access.Policy) { p.Blocked = []string{"other"} })
			}
			s.Direct("", n).Connect("GET k")
			if n.Isolate(); name == "restarted" {
				n.Restart()
				n.Isolate()
			}
			synctest.Sleep(time.Second)
			api := admin.NewServer(admin.Memory{Name: "n", Sessions: func() int { return 0 }}, testsite.Warnings(s.Log))
			api.HandleAccess(n.AccessGuard(), nil)
			api.Handle("GET /metrics", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			certificate := &x509.Certificate{URIs: []*url.URL{
				tlsconf.Identity{Cluster: "c", Role: tlsconf.Admin, Name: "ops"}.URI()}}
			for route, want := range map[string]int{"GET /metrics": 200, "GET /v1/status": status,
				"POST /v1/profile/goroutine": 200, "POST /v1/compact": 503} {
				method, path, _ := strings.Cut(route, " ")
				w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader("{}"))
				r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{certificate}}
				if api.ServeHTTP(w, r); w.Code != want {
					t.Errorf("%s: status %d, want %d", route, w.Code, want)
				}
			}
		})
	}
}
