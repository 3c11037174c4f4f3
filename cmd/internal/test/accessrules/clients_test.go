package accessrules

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tickets"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire"
)

// wantUsage checks the cluster's list of clients, and of the nodes that are missing from it.
func (s *site) wantUsage(want string) {
	s.t.Helper()
	if got := fmt.Sprint(s.Leader().AccessGuard().Usage(s.context())); got != want {
		s.t.Errorf("the clients are\n%s, want\n%s", got, want)
	}
}

func TestUsageCoversTheCluster(t *testing.T) {
	testutil.Large(t)
	testutil.Bubble(t, func(t *testing.T) {
		s := newRuledSite(t, 3)
		followers := s.Followers()
		s.direct("shop", s.Leader()).connect("SELECT 1", "SET k v", "PUBLISH shop:a m")
		s.direct("shop", followers[0]).raw().want(add("id"), wire.OK)
		s.direct("shop", followers[1]).connect("GET k", "SELECT 3").want("GET k", noPerm)
		root := s.proxied("root")
		root.connect("SELECT 5", "RPUSH list a", "LRANGE list 0 -1", "INFO")
		time.Sleep(time.Second) // What a proxy does by itself is no use of anything.
		gone := s.direct("blog").connect("SUBSCRIBE blog:a")
		gone.Close()
		time.Sleep(5 * time.Second)
		s.wantUsage("[{blog  [] 0 [] [channels] 0} {root  [] 3 [5] [] 0} {shop  [] 3 [0 1] [channels sessions] 1}] []")
		time.Sleep(time.Minute)
		root.proxy.Close()
		followers[1].Isolate()
		time.Sleep(time.Minute + time.Second)
		s.wantUsage("[{shop  [] 2 [1] [channels sessions] 0}] [" + followers[1].Config.Name + "]")
	})
}

func have(id string) request { return request{id, wire.OpHave, []byte(id)} }

func TestProxyReportsItsVersion(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRuledSite(t, 1)
		c := s.direct("blog").raw()
		c.send(have(access.Introduction + "1.2.3"))
		c.receive()
		s.wantUsage("[{blog  [1.2.3] 1 [] [] 0}] []")
	})
}

func TestProxyKnowsThatAllItsRequestsAreRefused(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRuledSite(t, 1)
		e := s.proxied("new")
		want := func(when string, denied bool) {
			t.Helper()
			if time.Sleep(3 * time.Second); e.proxy.Status().Denied != denied {
				t.Errorf("%s: Status.Denied is %v", when, !denied)
			}
		}
		want("without a rule", true)
		s.allow("new", databases(4))
		want("with a rule", false)
		e.raw().want(request{op: wire.OpGet, payload: []byte("id")}, wire.NotOK)
		want("after a request for a session", true)
		s.allow("new", databases(5))
		want("with another rule", false)
		c := e.connect("SELECT 4")
		c.want("GET k", noPerm)
		want("with the wrong database", true)
		c.must("SELECT 5", "GET k")
		want("after a permitted request", false)

		s.block("new")
		time.Sleep(time.Minute)
		if status := e.proxy.Status().Servers[0]; !strings.Contains(status.Error, "has blocked") ||
			strings.Count(e.log.String(), "\n") > 4 {
			t.Errorf("a blocked proxy has the status %+v, and the log:\n%s", status, e.log)
		}
	})
}

func TestTicketKeysThatNobodyRotatesAreAProblem(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRuledSite(t, 1)
		_, err := tickets.Change(s.context(), s.Leader(), "blog", func(*tickets.Set, bool) (*tickets.Set, error) {
			return tickets.NewSet(time.Minute, time.Minute, time.Now()), nil
		})
		testutil.OK(t, err)
		start := func(name string) *tickets.Agent {
			target, err := tickets.ParseTarget("blog=haproxy:" + t.TempDir() + "/ticket")
			testutil.OK(t, err)
			e := s.proxied(name)
			agent := tickets.New(tickets.Options{Targets: []tickets.Target{target}, Logger: warnings(e.log),
				Owner: tickets.Owner{UID: -1, GID: -1, Mode: 0o600}})
			go agent.Run(t.Context(), e.proxy)
			return agent
		}
		want := func(agent *tickets.Agent, after time.Duration, problem string) {
			t.Helper()
			time.Sleep(after)
			if got, _ := agent.Status(); !strings.Contains(got[0].Problem, problem) ||
				problem == "" && got[0].Problem != "" {
				t.Errorf("the agent has the problem %q, want %q", got[0].Problem, problem)
			}
		}
		reader := start("reader")
		want(reader, 63*time.Second, "")
		want(reader, 10*time.Second, "running out")
		start("blog")
		want(reader, 5*time.Second, "")
		want(start("shop"), time.Minute, "add -tickets")
	})
}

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
	run("access allow blog* -db 3", "")
	run("access allow Shop* -db 0", "Shop* matches no connected client. Did you mean shop?")
	run("access block sohp -json", "Did you mean shop?")
	run("access block forum", `"dc_admin clients" lists their names.`)
	run("access default none", "have no rule, and are now shut out: shop.")
	run("access block eye", "")
	n.connect(n.redis, "shop", "HELLO 2").want("GET k", noPerm)
	out, _ := n.run("clients")
	out, period, _ := strings.Cut(out, "USED is complete only since ")
	if !strings.Contains(period, "s ago") {
		t.Errorf("dc_admin clients gives the period %q", period)
	}
	if want := `NAME   VERSION   CONNECTIONS   REFUSALS   USED              MAY USE
blog   -         1             0          -db 3 -channels   -db 3 (from blog*)
eye    -         0             0          -                 nothing (blocked)
ops    -         1             0          -                 the role admin
shop   -         2             1          -db 0             nothing (from the default)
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
			s := newSite(t, 3)
			n := s.Followers()[0]
			if name == "rules" {
				s.block("other")
			}
			s.direct("", n).connect("GET k")
			if n.Isolate(); name == "restarted" {
				n.Restart()
				n.Isolate()
			}
			time.Sleep(time.Second)
			api := admin.NewServer(admin.Memory{Name: "n", Sessions: func() int { return 0 }}, warnings(s.log))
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

// TestServerWideCommandNeedsConfirmedRules blocks a client while its node is cut off.
func TestServerWideCommandNeedsConfirmedRules(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRuledSite(t, 3)
		n := s.Followers()[0]
		s.direct("root", n).connect("SCRIPT FLUSH")
		n.Isolate()
		s.block("root")
		time.Sleep(10 * time.Second) // The node closes the connections that it had before its absence.
		c := s.direct("root", n).connect()
		for _, command := range []string{"SCRIPT FLUSH", "CLIENT KILL ID 99999", "CONFIG RESETSTAT"} {
			c.want(command, "-UNAVAILABLE")
		}
		n.Heal()
		expect(t, "the connection after the partition", c.receive(), closed)
	})
}
