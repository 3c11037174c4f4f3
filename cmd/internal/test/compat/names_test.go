package compat

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/releases"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire/client"
)

const namesFile = "names"

// deliberatelyRemoved lists the last release's names that are gone. The upgrade notes say what replaces each.
var deliberatelyRemoved = []string{
	"dc_client -redis-volatile-ttl", "dc_client setting redis-volatile-ttl",
	"dc_server -redis-volatile-ttl", "dc_server setting redis-volatile-ttl",
}

// TestNames checks that every name in the last release's manual that scripts, configuration files or monitoring may
// rely on still exists: flags, settings, admin routes, JSON fields, metrics and exit statuses. New names are allowed.
func TestNames(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	bin, err := testutil.Programs(t.TempDir(), "dc_admin", "dc_client", "dc_server", "dc_snoop", "dc_test")
	testutil.OK(t, err)
	compareWithLastRelease(t, namesOf(t, bin, testutil.SourcePath(".")))
}

// A recorded name that only some runs show would make TestNames fail by chance.
func TestNamesDoNotDependOnLoad(t *testing.T) {
	fieldsOf := func(recent loadstats.Recent) []string {
		text, err := json.Marshal(raftstore.Process{Recent: admin.NewRecent(&recent)})
		testutil.OK(t, err)
		n := &nameCollector{t: t, known: map[string]bool{}}
		n.addJSONFields("status", string(text))
		return slices.Sorted(maps.Keys(n.known))
	}
	idle := fieldsOf(loadstats.Recent{Memory: 1})
	busy := fieldsOf(loadstats.Recent{Memory: 1, LogSync: 1, Busy: 1, Slowest: []loadstats.Slow{{Took: 1}}})
	if !slices.Equal(idle, busy) || !slices.Contains(idle, "status: field recent.p99_seconds") {
		t.Errorf("an idle node has the fields\n%q\nand a busy node\n%q", idle, busy)
	}
}

// compareWithLastRelease fails the test for each recorded name of the last release that is missing from the list now.
func compareWithLastRelease(t *testing.T, now []string) {
	t.Helper()
	last := releases.Last()
	for _, line := range readLines(t, filepath.Join("testdata", last.Commit, namesFile)) {
		if runtime.GOOS != "linux" && strings.HasSuffix(line, "field recent.memory_bytes") {
			continue // This field comes from /proc.
		}
		if !slices.Contains(now, line) && !slices.Contains(deliberatelyRemoved, line) {
			t.Errorf("removed or changed since %s: %s", last.Version, line)
		}
	}
}

func readLines(t *testing.T, path string) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	testutil.OK(t, err)
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
}

// commands lists the command lines whose exit statuses must stay stable. For commands with -json, the field names in
// the output must stay stable too. ID is replaced by the ID of an existing session, and DIR by a temporary directory.
var commands = []string{
	"dc_admin nosuch", "dc_admin -nosuch status", "dc_admin -connect UNIX:DIR/nobody status",
	"dc_admin status -json", "dc_admin members -json", "dc_admin check -json", "dc_admin check -ready",
	"dc_admin check -alive", "dc_admin grant n9 -json", "dc_admin transfer nobody", "dc_admin join 127.0.0.1:1",
	"dc_admin remove nobody", "dc_admin list -json", "dc_admin get ID -json", "dc_admin get 00 -json",
	"dc_admin have ID", "dc_admin have 00", "dc_admin remove-session 00", "dc_admin flush records",
	"dc_admin records -json", "dc_admin records get lock -json", "dc_admin records get absent",
	"dc_admin records delete lock", "dc_admin tickets create web -json", "dc_admin tickets -json",
	"dc_admin tickets web -json", "dc_admin tickets rotate web -json", "dc_admin tickets absent",
	"dc_admin compact -json", "dc_admin backup DIR/backup -json", "dc_admin backup DIR/backup -verify -json",
	"dc_admin restore DIR/backup -json", "dc_admin restore DIR/backup -discard -json",
	"dc_admin certs init DIR/ca -json", "dc_admin certs new DIR/ca node n1 127.0.0.1 -json",
	"dc_admin certs show DIR/ca/n1 -json", "dc_admin seal-key DIR/key -json", "dc_admin seal-key DIR/key -add -json",
	"dc_admin seal-key DIR/key -show -json", "dc_admin completion bash", "dc_admin completion zsh",
	"dc_admin access allow shop-* -db 1 -read-db 2 -sessions -channels a -read-channels b -tickets c -json",
	"dc_admin access allow shop-* -read-sessions -read-tickets d -json", "dc_admin access block stolen -json",
	"dc_admin access list -json", "dc_admin access remove nobody", "dc_admin access reset -yes",
	"dc_admin rejoin -data DIR/nothing",
	"dc_admin convert-log -data DIR/nothing -to wal", "dc_admin recover -data DIR/nothing",
	"dc_server -listen IP:127.0.0.1:0 -data DIR/new -check", "dc_server -nosuch", "dc_server -listen",
	"dc_server -listen IP:127.0.0.1:0 -data DIR/foreign", "dc_server -listen IP:127.0.0.1:0 -node one -data DIR/one",
	"dc_client -listen IP:127.0.0.1:0 -server IP:127.0.0.1:1 -check", "dc_client -nosuch",
	"dc_snoop -listen IP:127.0.0.1:0 -server IP:127.0.0.1:1 -check", "dc_snoop -nosuch",
	"dc_test -connect UNIX:DIR/nobody", "dc_test -nosuch",
}

var (
	flagLine    = regexp.MustCompile(`(?m)^  (-[a-z][a-z-]*)( \S.*?)?(?:  .*)?$`)
	settingLine = regexp.MustCompile(`(?m)^#([a-z][a-z-]*)( .*)?$`)
	metricLine  = regexp.MustCompile(`(?m)^(distcache_\S+?)(\{.*\})? \S+$`)
	labelValue  = regexp.MustCompile(`="[^"]*"`)
	routeText   = regexp.MustCompile(`"((?:GET|POST) /[a-z0-9/-]+)"`)
)

// namesOf runs the programs in the directory bin, and lists their public interface: flags, settings, HTTP routes, JSON
// fields, metrics and exit statuses. It finds the routes to probe by searching the Go files in the directory source.
func namesOf(t *testing.T, bin, source string) []string {
	t.Helper()
	n := &nameCollector{t: t, bin: bin, dir: t.TempDir(), known: map[string]bool{}}
	for _, tool := range []string{"dc_server", "dc_client", "dc_snoop", "dc_test"} {
		n.flags(tool, "-h")
	}
	n.addRuntimeNames(source)
	verbs := map[string]bool{}
	for _, line := range commands {
		if verb := strings.Fields(line)[1]; strings.HasPrefix(line, "dc_admin ") && verb[0] != '-' && verb != "nosuch" {
			verbs[verb] = true
		}
	}
	for verb := range verbs {
		n.flags("dc_admin", "help", verb)
		n.addIgnoredFlags(verb)
	}
	for _, tool := range []string{"dc_server", "dc_client", "dc_snoop"} {
		text, _ := n.run(tool, "-settings")
		n.addMatches(tool+" setting", settingLine, text)
	}
	return slices.Sorted(maps.Keys(n.known))
}

// A nameCollector runs the programs in bin and collects their user-visible names, such as flags and metrics.
type nameCollector struct {
	t     *testing.T
	bin   string
	dir   string
	env   []string
	known map[string]bool
}

func (n *nameCollector) add(format string, args ...any) { n.known[fmt.Sprintf(format, args...)] = true }

// run runs a program and returns its standard output and exit status.
func (n *nameCollector) run(tool string, args ...string) (out string, status int) {
	n.t.Helper()
	cmd := exec.Command(filepath.Join(n.bin, tool), args...)
	cmd.Env = append(os.Environ(), n.env...)
	b, err := cmd.Output()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		n.t.Fatal(err)
	}
	return string(b), cmd.ProcessState.ExitCode()
}

// addMatches records each flag or setting that pattern finds in text, and whether it takes a value.
func (n *nameCollector) addMatches(kind string, pattern *regexp.Regexp, text string) {
	// A template shows the default of a switch, which needs no value.
	text = strings.NewReplacer(" false\n", "\n", " true\n", "\n").Replace(text)
	for _, m := range pattern.FindAllStringSubmatch(text, -1) {
		if m[2] != "" {
			m[1] += " VALUE"
		}
		n.add("%s %s", kind, m[1])
	}
}

func (n *nameCollector) flags(tool string, args ...string) {
	text, _ := n.run(tool, args...)
	n.addMatches(strings.TrimSuffix(tool+" "+strings.Join(args[1:], " "), " "), flagLine, text)
}

// addIgnoredFlags records the global flags that the help of a dc_admin command omits, but that the command accepts with
// a warning. It needs the certificate that addRuntimeNames creates.
func (n *nameCollector) addIgnoredFlags(verb string) {
	for name, args := range map[string][]string{
		"-certs VALUE":   {"-certs", filepath.Join(n.dir, "ca", "n1")},
		"-connect VALUE": {"-connect", "UNIX:" + filepath.Join(n.dir, "nobody")},
		"-json":          {"-json"},
		"-timeout VALUE": {"-timeout", "1m"},
	} {
		name = "dc_admin " + verb + " " + name
		if n.known[name] {
			continue
		}
		// The surplus operands make the command fail after the warning, so that it changes nothing.
		cmd := exec.Command(filepath.Join(n.bin, "dc_admin"), append(args, verb, "too", "many", "operands")...)
		out, _ := cmd.CombinedOutput()
		if strings.Contains(string(out), "warning: "+args[0]+" is ignored") {
			n.known[name] = true
		}
	}
}

// addRuntimeNames collects the public names that only running programs reveal: the metrics, HTTP routes and JSON fields
// of a server and a proxy. It also records the exit status of each command line in the list named commands.
func (n *nameCollector) addRuntimeNames(source string) {
	t, ctx := n.t, n.t.Context()
	t.Helper()
	cfg := daemons.Config{Program: []string{filepath.Join(n.bin, "dc_server")}, Dir: n.dir}
	s, err := daemons.NewServer(cfg, "one")
	testutil.OK(t, err)
	free, err := procs.FreeAddresses(3)
	testutil.OK(t, err)
	s.Flags("-peer", s.Peer, "-redis", "IP:"+free[0], "-allow-flush", "-disk-reserve", "0")
	proxyAdmin := filepath.Join(n.dir, "proxy.sock")
	proxy := daemons.Cluster{s}.Proxy("proxy", n.bin, "-listen", "IP:"+free[1], "-allow-flush",
		"-admin", "UNIX:"+proxyAdmin)
	t.Cleanup(func() { proxy.Kill(); s.Kill() })
	_, err = daemons.Start(ctx, daemons.Cluster{s})
	testutil.OK(t, errors.Join(err, proxy.Start()))
	var c *client.Client
	testutil.Until(t, func() error {
		c, err = client.Dial("IP:"+free[1], client.WithTimeout(testutil.Timeout))
		return err
	})
	defer c.Close()
	held := contents{}
	testutil.OK(t, held.fill(ctx, c))

	// A node omits its uptime during its first second, and its recent statistics until it has measured them.
	testutil.Eventually(t, "the status includes the uptime and recent statistics", func() bool {
		st, err := s.Status(ctx)
		return err == nil && st.Uptime > 0 && st.Recent != nil
	})

	node := filepath.Join(s.Dir, "admin.sock")
	for name, socket := range map[string]string{"dc_server": node, "dc_client": proxyAdmin} {
		n.addMetrics(name, socket)
	}
	_, page := testutil.Page(t, "unix", proxyAdmin, "/v1/status")
	n.addJSONFields("dc_client status", page)
	n.addRoutes(source, node)

	testutil.OK(t, os.Mkdir(filepath.Join(n.dir, "foreign"), 0o700))
	testutil.OK(t, os.WriteFile(filepath.Join(n.dir, "foreign", "raft.db"), []byte("x"), 0o600))
	n.env = []string{"DC_ADMIN_CONNECT=UNIX:" + node}
	for _, line := range commands {
		args := strings.Fields(strings.NewReplacer("ID", held.Sessions[0].ID, "DIR", n.dir).Replace(line))
		out, status := n.run(args[0], args[1:]...)
		n.add("%s: exit status %d", line, status)
		if slices.Contains(args, "-json") {
			n.addJSONFields(line, out)
		}
	}
}

// addMetrics records the metrics that the admin listener of tool at socket serves.
func (n *nameCollector) addMetrics(tool, socket string) {
	var page string
	// A program counts refused requests from about a second after its start.
	testutil.Eventually(n.t, tool+" counts refused requests", func() bool {
		_, page = testutil.Page(n.t, "unix", socket, "/metrics")
		return strings.Contains(page, "distcache_requests_refused_total")
	})
	for _, m := range metricLine.FindAllStringSubmatch(page, -1) {
		n.add("%s metric %s%s", tool, m[1], labelValue.ReplaceAllString(m[2], `=""`))
	}
}

// addRoutes records the HTTP routes that the admin listener at socket serves.
func (n *nameCollector) addRoutes(source, socket string) {
	candidates := []string{"GET /healthz", "GET /readyz", "GET /metrics"}
	adminSource := filepath.Join(source, "cmd", "internal", "admin")
	testutil.OK(n.t, filepath.WalkDir(adminSource, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		b, err := os.ReadFile(path)
		for _, m := range routeText.FindAllStringSubmatch(string(b), -1) {
			candidates = append(candidates, m[1])
		}
		return err
	}))
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	c := http.Client{Transport: &http.Transport{DialContext: dial}, Timeout: testutil.Timeout}
	defer c.CloseIdleConnections()
	for _, route := range candidates {
		method, path, _ := strings.Cut(route, " ")
		// Send an unknown field, so that the handler rejects the request instead of executing it.
		req, err := http.NewRequest(method, "http://localhost"+path, strings.NewReader(`{"nosuch":1}`))
		testutil.OK(n.t, err)
		resp, err := c.Do(req)
		testutil.OK(n.t, err)
		resp.Body.Close()
		if resp.StatusCode != http.StatusNotFound && resp.StatusCode != http.StatusMethodNotAllowed {
			n.add("route %s", route)
		}
	}
}

// addJSONFields records the name of every field in the JSON text, including nested fields. The first argument names the
// command or route that produced the text.
func (n *nameCollector) addJSONFields(of, text string) {
	d := json.NewDecoder(bytes.NewReader([]byte(text)))
	for d.More() {
		var value any
		if err := d.Decode(&value); err != nil {
			n.t.Errorf("%s printed invalid JSON %q: %v", of, text, err)
			return
		}
		n.walk(of+": field ", value)
	}
}

// steadyRecentFields lists the fields of the JSON object "recent" that a daemon always reports. The other fields appear
// only after some activity in the last seconds, so they are not recorded.
var steadyRecentFields = []string{"connections", "failures_per_second", "hits_per_second", "memory_bytes",
	"misses_per_second", "p50_seconds", "p99_seconds", "requests_per_second"}

func (n *nameCollector) walk(at string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for name, inner := range value {
			if strings.HasSuffix(at, "recent.") && !slices.Contains(steadyRecentFields, name) {
				continue
			}
			n.add("%s%s", at, name)
			n.walk(at+name+".", inner)
		}
	case []any:
		for _, inner := range value {
			n.walk(at, inner)
		}
	}
}
