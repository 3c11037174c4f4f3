package accessrules

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

const oldPassword = "the-old-" + secret + "-password-0123456789"

// A site is a cluster of two nodes with a proxy, whose name is proxy1. The follower and the proxy are its entrances.
// The name shop has oldPassword.
type site struct {
	t               *testing.T
	dir             string // the working directory of dc_admin
	nodes           daemons.Cluster
	leader          *entrance
	follower, proxy *entrance
}

// An entrance is a process with a -redis-auth port.
type entrance struct {
	*site
	process         *procs.Process
	certs           string // the directory with the certificate of the port
	port, adminPort string
	adminSocket     string
}

// startSite starts a site. Its certificates are valid for 80 more days.
func startSite(t *testing.T) *site {
	testutil.Large(t)
	t.Parallel()
	s := &site{t: t, dir: testutil.ShortDir(t)}
	var err error
	s.nodes, err = daemons.NewCluster(daemons.Config{Program: []string{filepath.Join(bin, "dc_server")}, Dir: s.dir}, 2,
		"-listener-name", "proxy1")
	testutil.OK(t, err)
	s.leader, s.follower = s.addEntrance(&s.nodes[0].Process), s.addEntrance(&s.nodes[1].Process)
	s.proxy = s.addEntrance(s.nodes.Proxy("proxy", bin, "-listen", "UNIX:"+filepath.Join(s.dir, "proxy.own")))
	leader, err := daemons.Start(t.Context(), s.nodes)
	testutil.OK(t, err)
	if leader != s.nodes[0] {
		s.leader, s.follower = s.follower, s.leader
	}
	s.follower.await("check", 0, "")
	s.write("shop.pw", oldPassword+"\n")
	s.follower.want("access allow proxy1 -serves *", 0, "")
	s.follower.want("access allow shop -db 1", 0, "")
	s.follower.want("access password shop shop.pw", 0, "shop has 1 password")
	testutil.OK(t, s.proxy.process.Start())
	s.proxy.await("check", 0, "")
	return s
}

// addEntrance gives p, which has not started, a -redis-auth port and admin addresses.
func (s *site) addEntrance(p *procs.Process) *entrance {
	e := &entrance{site: s, process: p, certs: s.t.TempDir(), port: freeAddress(s.t), adminPort: freeAddress(s.t),
		adminSocket: "UNIX:" + filepath.Join(s.dir, p.Name, "admin.sock")}
	testutil.OK(s.t, os.MkdirAll(filepath.Join(s.dir, p.Name), 0o700))
	e.renew(80 * 24 * time.Hour)
	p.Command = append(p.Command, "-admin", e.adminSocket, "-admin", e.adminPort, "-redis-auth", "TLS:"+e.port,
		"-redis-auth-cert", filepath.Join(e.certs, "cert.pem"), "-redis-auth-key", filepath.Join(e.certs, "key.pem"))
	p.KillOnCleanup(s.t)
	return e
}

func (s *site) entrances() []*entrance { return []*entrance{s.follower, s.proxy} }

func (s *site) write(name, text string) {
	testutil.OK(s.t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
}

// wantPassword checks that all entrances accept password.
func (s *site) wantPassword(password string) {
	s.t.Helper()
	for _, e := range s.entrances() {
		c, err := dialTLS(s.t, e.port, trustAnyServer())
		testutil.OK(s.t, err)
		c.Must("AUTH "+password, "SELECT 1", "GET k")
	}
}

// renew gives the entrance a certificate that expires after the given time.
func (e *entrance) renew(left time.Duration) {
	writeOrdinaryCertificate(e.t, e.certs, time.Now().Add(left))
}

// run runs dc_admin, and returns an error unless it has the given exit status, and prints text but no password. Its
// standard input has newPassword, and env holds additional environment variables.
func (e *entrance) run(args string, status int, text string, env ...string) error {
	cmd := exec.Command(filepath.Join(bin, "dc_admin"), fronttest.Words(args)...)
	cmd.Dir, cmd.Stdin = e.dir, strings.NewReader(newPassword)
	cmd.Env = append(append(os.Environ(), "DC_ADMIN_CONNECT="+e.adminSocket), env...)
	out, _ := cmd.CombinedOutput()
	switch {
	case strings.Contains(string(out), secret):
		return errors.New("dc_admin has printed a password")
	case cmd.ProcessState.ExitCode() != status || !strings.Contains(string(out), text):
		return fmt.Errorf("%s: dc_admin %s: got %v, want status %d and %q in the output:\n%s", e.process.Name, args,
			cmd.ProcessState, status, text, out)
	}
	return nil
}

func (e *entrance) want(args string, status int, text string, env ...string) {
	e.t.Helper()
	if err := e.run(args, status, text, env...); err != nil {
		e.t.Error(err)
	}
}

// await is like want, but repeats the command until it has the result.
func (e *entrance) await(args string, status int, text string) {
	e.t.Helper()
	testutil.Until(e.t, func() error { return e.run(args, status, text) })
}

func (e *entrance) wantMetric(prefix string) {
	e.t.Helper()
	response, err := (&http.Client{Timeout: testutil.Timeout}).Get("http://" + e.adminPort + "/metrics")
	testutil.OK(e.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || !strings.Contains(string(body), "\n"+prefix) {
		e.t.Errorf("%s: the metrics lack %s (%v)", e.process.Name, prefix, err)
	}
}

func trustAnyServer() *tls.Config { return &tls.Config{InsecureSkipVerify: true} }

func TestSlipsKeepThePassword(t *testing.T) {
	s := startSite(t)
	for text, complaint := range map[string]string{
		newPassword + "\n" + oldPassword + "\n":             ":2: the line is not read as a password",
		newPassword + "\nalso accept " + oldPassword + "\n": ":2: the line must begin with exactly also-accept",
		newPassword + " also-accept " + oldPassword + "\n":  ":1: the line has also-accept in the middle",
		"Redis password of the shop\n" + newPassword + "\n": ":1: the line seems to be a title",
	} {
		s.write("slip.pw", text)
		s.follower.want("access password shop slip.pw -yes", 2, complaint)
	}
	s.follower.want("access password shop shpo.pw", 2, "there is no file shpo.pw, and shop already has a password")
	s.follower.want("access password shop shpo.pw -yes", 2, "there is no file")
	s.follower.want("access password shop shpo.pw -generate", 2, "would be locked out")
	s.follower.want("access password shop shop.pw -generate -yes", 2, "a file that does not exist yet")
	s.follower.want("access password shop -", 1, "has none of the current passwords of shop")
	s.follower.want("access password blog "+newPassword, 2, "no such file")
	for _, name := range []string{"shpo.pw", "-", newPassword} {
		if _, err := os.Stat(filepath.Join(s.dir, name)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("a refused command has created a file: %v", err)
		}
	}
	s.wantPassword(oldPassword)

	s.follower.want("access password shop - -yes", 0, "Removed 1 password")
	s.wantPassword(newPassword)
	s.follower.want("access password shop fresh.pw -generate -yes", 0, "wrote a new password to fresh.pw")
	generated, err := os.ReadFile(filepath.Join(s.dir, "fresh.pw"))
	testutil.OK(t, err)
	s.wantPassword(string(generated))
}

func TestCheckCoversThePasswordPort(t *testing.T) {
	s := startSite(t)
	const expiring = "its certificate for -redis-auth is valid for 5 more days"
	for _, e := range s.entrances() {
		e.want("status", 0, "cache.test,127.0.0.1, for 79 more days (-redis-auth)")
		e.renew(5*24*time.Hour + time.Hour)
	}
	for _, e := range s.entrances() {
		e.await("check", 1, expiring)
		e.wantMetric(`distcache_certificate_days_left{listener="redis-auth"} 5.0`)
		e.wantMetric(`distcache_problems{kind="certificate"} 1`)
	}
	s.leader.await("check", 1, s.follower.process.Name+": "+expiring)
	s.leader.await("check", 1, "proxy proxy1 at 127.0.0.1: its certificate for -redis-auth expires at")

	for _, e := range s.entrances() {
		e.renew(-time.Hour)
	}
	for _, e := range s.entrances() {
		e.await("check", 1, "is still in use for -redis-auth: "+filepath.Join(e.certs, "cert.pem"))
	}
	s.leader.await("check", 1, "proxy proxy1 at 127.0.0.1: its new certificate was refused")

	for _, e := range s.entrances() {
		e.renew(80 * 24 * time.Hour)
	}
	for _, e := range s.entrances() {
		e.await("check", 0, "")
	}
}

func TestCheckFailsIfTheProxyMayNotCheckPasswords(t *testing.T) {
	s := startSite(t)
	const advice = "dc_admin access allow NAME -serves '*' FLAGS"
	s.follower.want("access allow proxy1 -db 1", 0, "")
	s.proxy.await("check", 1, advice)
	s.proxy.process.Kill()
	testutil.OK(t, s.proxy.process.Start())
	s.proxy.await("check -ready", 0, "")
	s.proxy.await("check", 1, advice)
	s.proxy.wantMetric(`distcache_problems{kind="access"} 1`)
	s.follower.want("access allow proxy1 -serves shop", 0, "")
	s.proxy.await("check", 0, "")
	s.wantPassword(oldPassword)
}

func TestCheckReplacesAStoredRuleWithCheckPasswords(t *testing.T) {
	s := startSite(t)
	node := admin.NewClient(func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", strings.TrimPrefix(s.follower.adminSocket, "UNIX:"))
	})
	stored := access.Rule{Write: access.Grant{Sessions: true, Databases: []int{1}}, CheckPasswords: true}
	_, err := node.Access(t.Context(), admin.AccessRequest{Do: "allow", Name: "proxy1", Rule: stored})
	testutil.OK(t, err)
	s.proxy.await("check", 1, `repeat "dc_admin access allow 'proxy1'" with -serves`)
	s.proxy.want("check -ready", 0, "")
	s.wantPassword(oldPassword)
	s.follower.want("access allow proxy1 -sessions -serves *", 0, "")
	s.proxy.await("check", 0, "")
	s.wantPassword(oldPassword)
}

func TestRestoreAndRecoveryNameThePasswords(t *testing.T) {
	s := startSite(t)
	s.follower.want("access password blog blog.pw", 0, "")
	s.follower.want("backup nightly", 0, "")
	s.follower.want("restore nightly -discard", 0, "has kept its access rules")
	s.follower.want("access reset -yes", 0, "")
	s.follower.want("restore nightly -discard", 0, "the passwords of blog, shop are as in the backup of 20")

	s.follower.want("access allow proxy1 -all", 0, "")
	s.follower.want("access password shop - -yes", 0, "") // This is what the warning advises.
	s.wantPassword(newPassword)

	s.nodes.Kill()
	recoverFollower := "recover -data " + s.follower.process.Name
	s.follower.want(recoverFollower, 1, "Later changes to the passwords of blog, shop will be lost")
	s.follower.want(recoverFollower+" -yes", 0, "the passwords of blog, shop are as in this node's last log entry, of")
}

func TestCopyToAPasswordPort(t *testing.T) {
	s := startSite(t)
	source := freeAddress(t)
	redis := &procs.Process{Name: "source", Command: []string{filepath.Join(bin, "dc_server"), "-memory",
		"-listen", "UNIX:" + filepath.Join(s.dir, "source.sock"), "-redis", source}}
	redis.KillOnCleanup(t)
	testutil.OK(t, redis.Start())
	testutil.Eventually(t, "the source listens", func() bool { return strings.Contains(redis.Log(), "started") })
	fronttest.NewRedisConn(t, testutil.Dial(t, "tcp", source), testutil.Timeout).Must("SELECT 1", "SET login a")

	for _, e := range s.entrances() {
		certificate := filepath.Join(e.certs, "cert.pem")
		trusted := t.TempDir()
		testutil.OK(t, os.Symlink(certificate, filepath.Join(trusted, "ca.pem")))
		sides := source + " rediss://shop:" + oldPassword + "@" + e.port + "/1"
		const copied = "Keys compared: 1."
		e.want("redis copy -force "+sides+" -tls-ca "+certificate, 0, copied)
		command := "redis compare " + sides
		e.want(command, 1, "cannot connect to the target")
		e.want(command+" -tls-ca "+filepath.Join(s.leader.certs, "cert.pem"), 1, "cannot connect to the target")
		e.want(command+" -tls-ca "+certificate+" -tls-name other.test", 1, "cannot connect to the target")
		e.want(command+" -target-certs "+trusted, 0, copied)
		if runtime.GOOS == "linux" { // Other systems may ignore the variable.
			e.want(command, 0, copied, "SSL_CERT_FILE="+certificate)
		}
	}
}

// TestRecoveryWarnsOfEncryptedPasswords covers "dc_admin recover", which has no key with which to read the names.
func TestRecoveryWarnsOfEncryptedPasswords(t *testing.T) {
	testutil.Large(t)
	dir := t.TempDir()
	key := filepath.Join(dir, "seal.key")
	testutil.OK(t, exec.Command(filepath.Join(bin, "dc_admin"), "seal-key", key).Run())
	n := startRealNode(t, "-seal", key)
	n.mustRun("access password shop " + filepath.Join(dir, "shop.pw"))
	n.Kill()
	n.want("recover -yes -data "+n.Dir, 0, `any passwords that "dc_admin access list" shows are as in`)
}
