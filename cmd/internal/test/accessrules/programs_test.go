package accessrules

import (
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// secret is part of the keys, values and passwords that must not leak.
const secret = "hush"

// bin is the directory of the programs.
var bin string

func TestMain(m *testing.M) {
	testutil.Around(m, func(dir string) (err error) {
		bin, err = testutil.Programs(dir, "dc_server", "dc_client", "dc_admin")
		return err
	}, func() {})
}

// A realNode is a standalone dc_server process with certificates. Each address is that of one listener.
type realNode struct {
	*daemons.Server
	t                     *testing.T
	ca                    string
	redis, named, unnamed string // with TLS, with the name blog-local, and without a name
	admin, plainAdmin     string
}

// startRealNode starts a realNode, and makes t a large and parallel test.
func startRealNode(t *testing.T, flags ...string) *realNode {
	testutil.Large(t)
	t.Parallel()
	dir := testutil.ShortDir(t)
	at, err := procs.FreeAddresses(5)
	testutil.OK(t, err)
	s, err := daemons.NewServer(daemons.Config{Program: []string{filepath.Join(bin, "dc_server")}, Dir: dir}, "n1")
	testutil.OK(t, err)
	n := &realNode{s, t, filepath.Join(dir, "ca"), at[0], at[1], at[2], at[3], at[4]}
	n.mustRun("certs init " + n.ca)
	for _, owner := range []string{"node n1 127.0.0.1", "client blog", "client shop", "admin ops", "monitor eye"} {
		n.mustRun("certs new " + n.ca + " " + owner)
	}
	s.Flags(append(flags, "-certs", filepath.Join(n.ca, "n1"), "-redis", "TLS:"+n.redis, "-redis", n.named,
		"-redis", n.unnamed, "-listener-name", n.named+"=blog-local", "-admin", "TLS:"+n.admin,
		"-admin", "IP:"+n.plainAdmin, "-admin", n.socket())...)
	s.KillOnCleanup(t)
	testutil.OK(t, s.Start())
	testutil.Eventually(t, "the node is ready", func() bool {
		_, status := n.run("-connect " + n.socket() + " check -ready")
		return status == 0
	})
	return n
}

func (n *realNode) socket() string { return "UNIX:" + filepath.Join(n.Dir, "admin.sock") }

// run runs dc_admin, and returns its output and exit status. The arguments are as for the function words.
func (n *realNode) run(args string) (string, int) {
	cmd := exec.Command(filepath.Join(bin, "dc_admin"), fronttest.Words(args)...)
	cmd.Env = append(os.Environ(), "DC_ADMIN_CONNECT="+n.socket())
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

func (n *realNode) mustRun(args string) { n.t.Helper(); n.want(args, 0, "") }

// want runs dc_admin, and checks its exit status and that its output contains text.
func (n *realNode) want(args string, status int, text string) {
	n.t.Helper()
	if out, got := n.run(args); got != status || !strings.Contains(out, text) {
		n.t.Errorf("dc_admin %s: got status %d, want %d and %q in the output:\n%s", args, got, status, text, out)
	}
}

// tls returns the client configuration with the named certificate.
func (n *realNode) tls(name string) *tls.Config {
	source, err := tlsconf.Load(tlsconf.Dir(filepath.Join(n.ca, name)), slog.New(slog.DiscardHandler))
	testutil.OK(n.t, err)
	return source.Client(tlsconf.ClientOptions{Roles: []tlsconf.Role{tlsconf.Node}})
}

// connect opens a Redis connection to the given address, with the named certificate unless name is empty.
func (n *realNode) connect(address, name string, commands ...string) fronttest.RedisConn {
	nc := testutil.Dial(n.t, "tcp", address)
	if name != "" {
		nc = tls.Client(nc, n.tls(name))
	}
	c := fronttest.NewRedisConn(n.t, nc, testutil.Timeout)
	c.Must(commands...)
	return c
}

// request sends a request such as "GET /v1/status" to the admin API, with the named certificate or else over plain TCP.
func (n *realNode) request(name, route string) (*http.Response, error) {
	transport, base := &http.Transport{DisableKeepAlives: true}, "http://"+n.plainAdmin
	if name != "" {
		transport.TLSClientConfig, base = n.tls(name), "https://"+n.admin
	}
	method, path, _ := strings.Cut(route, " ")
	body := strings.NewReader(`{"kinds": "published"}`) // for a watch; the other requests are refused or ignore it
	r, err := http.NewRequestWithContext(n.t.Context(), method, base+path, body)
	testutil.OK(n.t, err)
	r.Header.Set("Content-Type", "application/json")
	return transport.RoundTrip(r)
}

// answer is like request, but returns the status and the body. The status is 0 if the connection was refused.
func (n *realNode) answer(name, route string) (int, string) {
	response, err := n.request(name, route)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	testutil.OK(n.t, err)
	return response.StatusCode, string(body)
}

func TestAdminRoutes(t *testing.T) {
	// Monitors may use these routes, which return no key, value or channel name. All others need an administrator.
	forMonitors := strings.Fields("/ /page.css /page.js /alive.svg /healthz /readyz /metrics /v1/figures " +
		"/v1/status /v1/members /v1/overview /v1/history /v1/tickets /v1/limits")
	n := startRealNode(t)
	n.mustRun("access allow blog -db 3")
	n.connect(n.redis, "shop", "SELECT 1", "SET "+secret+" "+secret, "PUBLISH "+secret+" "+secret, "SUBSCRIBE "+secret)
	routes := testutil.AdminRoutes(t)
	for _, route := range routes {
		if status, _ := n.answer("blog", route); status != 0 {
			t.Errorf("%s with a client certificate: status %d, want a failed handshake", route, status)
		}
		want := http.StatusForbidden
		if path, ok := strings.CutPrefix(route, "GET "); ok && slices.Contains(forMonitors, path) {
			want = http.StatusOK
		}
		for _, name := range []string{"eye", ""} {
			if status, body := n.answer(name, route); status != want || strings.Contains(body, secret) {
				t.Errorf("%s by %q: status %d, want %d and no data; decide which access a new route needs", route,
					name, status, want)
			}
		}
	}

	ops := n.connect(n.redis, "ops", "GET k")
	watch, err := n.request("ops", "POST /v1/watch")
	testutil.OK(t, err)
	defer watch.Body.Close()
	n.want("-connect TLS:"+n.admin+" -certs "+n.ca+"/ops access block o*", 1, "would block your own certificate")
	n.mustRun("access block ops")
	n.mustRun("access block eye")
	testutil.Returns(t, "the watch of a blocked certificate", func() {
		if _, err := io.Copy(io.Discard, watch.Body); watch.StatusCode != http.StatusOK ||
			!errors.Is(err, io.ErrUnexpectedEOF) && !errors.As(err, new(*net.OpError)) {
			t.Errorf("the watch had the status %d, and ended with %v", watch.StatusCode, err)
		}
	})
	for _, route := range routes {
		for _, name := range []string{"ops", "eye"} {
			if status, body := n.answer(name, route); status != http.StatusForbidden ||
				name == "ops" && !strings.Contains(body, "is blocked") {
				t.Errorf("%s by the blocked certificate %s: status %d, %s", route, name, status, body)
			}
		}
	}
	fronttest.Expect(t, "a blocked administrator's connection", ops.Receive(), fronttest.Closed)
	n.mustRun("access block *")
	n.want("access unblock *", 0, "no longer blocked") // The socket always works.
}

func TestAccessCommand(t *testing.T) {
	n := startRealNode(t)
	blog, named, unnamed := n.connect(n.redis, "blog"), n.connect(n.named, ""), n.connect(n.unnamed, "")
	n.want("access", 0, "(default)   everything")
	n.want("access allow blog* -db 3 -read-db 4,5 -channels blog:*", 0,
		"blog* may use: -db 3 -channels blog: -read-db 4,5.")
	for _, c := range []fronttest.RedisConn{blog, named} {
		c.Want("GET k", fronttest.NoPerm)
		c.Must("SELECT 3", "SET k v")
	}
	unnamed.Must("GET k")
	n.want("access default none", 0, n.unnamed+" on this node have no certificate and no name, so they may do nothing")
	unnamed.Want("GET k", fronttest.NoPerm)
	n.connect(n.redis, "shop").Want("GET k", fronttest.NoPerm)
	n.connect(n.redis, "ops", "GET k")
	testutil.Eventually(t, "the node warns about the listener", func() bool {
		return strings.Contains(n.Log(), "so they may do nothing; name them with -listener-name")
	})
	if _, page := n.answer("eye", "GET /metrics"); !strings.Contains(page, "distcache_access_refusals_total 4\n") {
		t.Error("the metric does not count the four refusals")
	}

	n.want("access list blog-local", 0, "(from blog*)")
	n.want("access allow blog-local -read-db 3", 0, "blog-local may use: -read-db 3.")
	named.Want("SET k v", fronttest.NoPerm)
	n.want("access allow blog-local -all", 0, "The previous rule allowed: -read-db 3.")
	n.want("access remove blog-local", 0, "(from blog*)")
	n.want("access block blog", 0, "blog is blocked.")
	fronttest.Expect(t, "a blocked client's connection", blog.Receive(), fronttest.Closed)
	named.Want("GET k", "v")
	n.want("access list -json", 0, `"blog*"`)

	for args, text := range map[string]string{
		"alow x": "unknown action", "allow x": "needs at least one of", "allow -db 1": "needs the name",
		"allow a b -db 1": "takes one name", "allow a~b -db 1": "a b", "allow a*b -db 1": "a*b",
		"allow x -db 64": "from 0 to 63", "block x -db 1": "applies only to access allow",
		"default some": "all or none", "reset": "-yes",
	} {
		n.want("access "+args, 2, text)
	}
	n.want("access remove x", 1, "there is no rule for x")
	n.want("access unblock x", 1, "there is no block for x")
	n.want("access reset -yes", 0, "no access rules")
	n.connect(n.redis, "blog", "SELECT 3").Want("GET k", "v")
}

func TestListenerNameIsChecked(t *testing.T) {
	testutil.Large(t)
	for value, want := range map[string]string{
		"IP:127.0.0.1:9=a": "not the address of a client listener", "a,b": "has the names a and b", "a*": "a name has",
	} {
		out, err := exec.Command(filepath.Join(bin, "dc_server"), "-check", "-memory", "-listen", "IP:127.0.0.1:9001",
			"-listener-name", value).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("-listener-name %s: %v, want %q in the output:\n%s", value, err, want, out)
		}
	}
}
