package interop

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// hostingGuide is the page from which a platform takes its commands and configuration files.
const hostingGuide = "applications.md"

// platformTimeout is the -timeout of a platform's nodes and proxies. With the default, an election on a busy machine
// could fail a request.
const platformTimeout = "30s"

// A platform is the installation that hostingGuide describes: three nodes with certificates, two proxies, and the
// HAProxy of two application machines. Only addresses, paths and platformTimeout differ from the guide.
type platform struct {
	sharedPort        // sharedPort is the HAProxy of the first machine, which prefers the first proxy.
	otherAt    string // otherAt is the HAProxy of the other machine, which prefers the second proxy.
}

func startPlatform(t *testing.T) *platform {
	p := &platform{sharedPort: sharedPort{dir: t.TempDir()}}
	p.cert = filepath.Join(p.dir, "redis", "cert.pem")
	p.startNodes(t)
	p.runBlock(t, "dc_admin access allow")
	p.runBlock(t, "mkdir -p /etc/distcache/redis", "/etc/distcache", p.dir, "cache.example.com", "localhost")
	first, second := p.startProxy(t, "proxy1"), p.startProxy(t, "proxy2")
	p.at, p.otherAt = p.startHAProxy(t, first, second), p.startHAProxy(t, second, first)
	return p
}

// startHAProxy starts HAProxy in front of the proxies at the given addresses, and returns its HOST:PORT.
func (p *platform) startHAProxy(t *testing.T, first, second string) string {
	at := freeAddress(t)
	config := p.saveBlock(t, "haproxy-"+port(at), "defaults",
		"127.0.0.1:6380", at, "10.0.0.4:6380", first, "10.0.0.5:6380", second)
	startWebServer(t, instance{procs.Process{Name: "HAProxy", Command: []string{"haproxy", "-db", "-f", config}}, at})
	return "localhost:" + port(at)
}

// onOtherMachine returns url as the second application machine uses it.
func (p *platform) onOtherMachine(url string) string { return strings.Replace(url, p.at, p.otherAt, 1) }

// startNodes starts the cluster of docs/deploy.md.
func (p *platform) startNodes(t *testing.T) {
	nodes, err := daemons.NewCluster(daemons.Config{Program: []string{filepath.Join(bin, "dc_server")}, Dir: p.dir}, 3)
	testutil.OK(t, err)
	p.testCluster = &testCluster{nodes: nodes}
	p.shell(t, "dc_admin certs init ca")
	for _, node := range nodes {
		p.shell(t, "dc_admin certs new ca node "+node.Name+" 127.0.0.1")
		testutil.OK(t, node.UseTLS())
		node.Flags("-cluster", nodes.Members(), "-certs", filepath.Join(p.dir, "ca", node.Name),
			"-timeout", platformTimeout)
	}
	nodes.KillOnCleanup(t)
	p.ensureRunning(t)
}

// startProxy starts the proxy with the given name, and returns the address of its -redis-auth port.
func (p *platform) startProxy(t *testing.T, name string) string {
	at := freeAddress(t)
	p.runBlock(t, "dc_admin certs new", "proxy1", name)
	config := p.saveBlock(t, name+".conf", "TLS:10.0.0.1:9001",
		"TLS:10.0.0.1:9001,TLS:10.0.0.2:9001,TLS:10.0.0.3:9001", strings.Join(p.nodes.Addresses(), ","),
		"/etc/distcache/certs", filepath.Join(p.dir, "ca", name), "/etc/distcache", p.dir, "FD:4", "TLS:"+at,
		"/run/dc_client/admin.sock", filepath.Join(p.dir, name+".admin"))
	proxy := &procs.Process{Name: name}
	proxy.Command = []string{filepath.Join(bin, "dc_client"), "-listen", p.socket(proxy), "-config", config,
		"-timeout", platformTimeout}
	proxy.KillOnCleanup(t)
	p.proxies = append(p.proxies, proxy)
	testutil.OK(t, proxy.Start())
	p.awaitProxy(t, proxy)
	return at
}

// awaitProxy waits until proxy passes "dc_admin check".
func (p *platform) awaitProxy(t *testing.T, proxy *procs.Process) {
	testutil.Until(t, func() error {
		_, err := p.tryShell(t, "dc_admin -connect UNIX:"+proxy.Name+".admin check")
		return err
	})
}

// socket returns the address of the proxy's passwordless socket.
func (p *platform) socket(proxy *procs.Process) string {
	return "UNIX:" + filepath.Join(p.dir, proxy.Name+".sock")
}

// An account holds what "dc_admin access add" gives an application. Its URLs include the password.
type account struct {
	name, password       string
	logins, cache, queue string
}

var printedURL = regexp.MustCompile(`rediss://\S+/\d+`)

// add runs the guide's command that adds an application, and completes the URLs that it prints.
func (p *platform) add(t *testing.T, name string) account {
	command, _, _ := strings.Cut(strings.TrimSpace(guideBlock(t, hostingGuide, "$ dc_admin access add")), "\n")
	output := p.shell(t, strings.NewReplacer("$ ", "", "shop", name).Replace(command))
	file, err := os.ReadFile(filepath.Join(p.dir, name+".pw"))
	testutil.OK(t, err)
	password := strings.TrimSpace(string(file))
	urls := printedURL.FindAllString(output, -1)
	if len(urls) != 3 {
		t.Fatalf("access add has printed %d URLs, want 3:\n%s", len(urls), output)
	}
	for i, printed := range urls {
		urls[i] = strings.NewReplacer("PASSWORD", password, "HOST:PORT", p.at).Replace(printed)
	}
	return account{name: name, password: password, logins: urls[0], cache: urls[1], queue: urls[2]}
}

// database returns the database number of a Redis URL.
func database(url string) string { return url[strings.LastIndex(url, "/")+1:] }

// trustEnv returns the environment variables with which applications trust the proxies' certificate.
func (p *platform) trustEnv() []string {
	return []string{"SSL_CERT_FILE=" + p.cert, "NODE_EXTRA_CA_CERTS=" + p.cert}
}

// saveBlock writes the guide's block whose first line contains marker to the named file, and returns the file's path.
// edits holds pairs of old and new text.
func (p *platform) saveBlock(t *testing.T, name, marker string, edits ...string) string {
	path := filepath.Join(p.dir, name)
	block := strings.NewReplacer(edits...).Replace(guideBlock(t, hostingGuide, marker))
	testutil.OK(t, os.WriteFile(path, []byte(block+"\n"), 0o600))
	return path
}

// runBlock is like saveBlock, but runs the block's commands.
func (p *platform) runBlock(t *testing.T, marker string, edits ...string) {
	p.shell(t, strings.NewReplacer(edits...).Replace(guideBlock(t, hostingGuide, marker)))
}

// shell runs commands in p.dir as on the machine of the node n1, and returns their output.
func (p *platform) shell(t *testing.T, commands string) string {
	t.Helper()
	output, err := p.tryShell(t, commands)
	testutil.OK(t, err)
	return output
}

func (p *platform) tryShell(t *testing.T, commands string) (string, error) {
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", commands)
	cmd.Dir = p.dir
	cmd.Env = append(cmd.Environ(), "PATH="+bin+":"+os.Getenv("PATH"),
		"DC_ADMIN_CONNECT=UNIX:"+filepath.Join(p.nodes[0].Dir, "admin.sock"))
	output, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", commands, err, output)
	}
	return string(output), nil
}
