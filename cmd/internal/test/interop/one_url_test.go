package interop

import (
	cryptotls "crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// A sharedPort is the -redis-auth port of one proxy, which several applications use.
type sharedPort struct {
	*testCluster
	dir  string // holds the certificate and the password files
	at   string // HOST:PORT
	cert string
}

// startSharedPort starts three nodes, and a proxy that shows an ordinary certificate.
func startSharedPort(t *testing.T) *sharedPort {
	p := &sharedPort{dir: t.TempDir(), at: "localhost:" + port(freeAddress(t))}
	p.cert = filepath.Join(p.dir, "cert.pem")
	openssl := exec.Command("openssl", strings.Fields("req -x509 -newkey rsa:2048 -nodes -subj /CN=cache -keyout "+
		"key.pem -out cert.pem -addext subjectAltName=DNS:localhost")...)
	openssl.Dir = p.dir
	if out, err := openssl.CombinedOutput(); err != nil {
		t.Fatalf("openssl: %v\n%s", err, out)
	}
	p.testCluster = newTestCluster(t, 3, 0, "-listener-name", "gateway")
	p.admin(t, "access", "allow", "gateway", "-serves", "*")
	proxy := p.nodes.Proxy("gateway", bin, "-redis-auth", "TLS:127.0.0.1:"+p.port(), "-allow-flush",
		"-redis-auth-cert", p.cert, "-redis-auth-key", filepath.Join(p.dir, "key.pem"))
	proxy.KillOnCleanup(t)
	testutil.OK(t, proxy.Start())
	return p
}

func (p *sharedPort) port() string { return strings.TrimPrefix(p.at, "localhost:") }

// A tenant is an application with its own name, database and password.
type tenant struct {
	loginSite
	account  string
	db       int
	password string
	user     *loginUser
}

// setPasswords gives the tenant a main password, and others that are also accepted.
func (p *sharedPort) setPasswords(t *testing.T, to *tenant, passwords ...string) {
	file := filepath.Join(p.dir, to.account+".pw")
	testutil.OK(t, os.WriteFile(file, []byte(strings.Join(passwords, "\nalso-accept ")+"\n"), 0o600))
	p.admin(t, "access", "password", to.account, file)
	to.password = passwords[0]
}

// deploy starts a web server with the tenant's current password and the guides' settings, and returns its URL.
func (p *sharedPort) deploy(t *testing.T, a *tenant) string {
	site, at := a.loginSite, endpoints{redis: "127.0.0.1:6379"}
	url := fmt.Sprintf("rediss://%s:%s@%s/%d", a.account, a.password, p.at, a.db)
	site.edits = slices.Concat(site.edits, []string{"redis://127.0.0.1:6379/0", url, "redis://127.0.0.1:6379", url,
		"$redis->pconnect('127.0.0.1', 6379);", fmt.Sprintf(
			"$redis->pconnect('tls://localhost', %s); $redis->auth('%s'); $redis->select(%d);",
			p.port(), a.password, a.db)})
	if site.name == "PHP" {
		site.server = func(t *testing.T, listen string, at endpoints) procs.Process {
			path := fmt.Sprintf(`session.save_path="tls://%s?auth=%s&database=%d"`, p.at, a.password, a.db)
			return phpServer("php_site.php", "-c", guidePHPSettings(t, "redis", at), "-d", path,
				"-d", "session.use_strict_mode=1")(t, listen, at)
		}
	}
	return site.start(t, t.TempDir(), at, "SSL_CERT_FILE="+p.cert, "NODE_EXTRA_CA_CERTS="+p.cert)
}

// dial opens a connection with the given password.
func (p *sharedPort) dial(t *testing.T, password string) (*workload.Conn, error) {
	pem, err := os.ReadFile(p.cert)
	testutil.OK(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	nc, err := cryptotls.Dial("tcp", net.JoinHostPort("127.0.0.1", p.port()),
		&cryptotls.Config{RootCAs: roots, ServerName: "localhost"})
	testutil.OK(t, err)
	t.Cleanup(func() { nc.Close() })
	c := workload.NewConn(nc, testutil.Timeout)
	_, err = c.Do("AUTH", password)
	return c, err
}

// TestOneURLPerApplication runs PHP, Django and Express with node-redis on one shared proxy. Their users must stay
// logged in through the death of the leader and a change of password, and no application may reach another's keys.
func TestOneURLPerApplication(t *testing.T) {
	needs(t, "openssl")
	var tenants []*tenant
	for _, site := range loginSites() {
		if slices.Contains([]string{"PHP", "Django", "Express"}, site.name) {
			needs(t, site.needs...)
			tenants = append(tenants, &tenant{loginSite: site, account: strings.ToLower(site.name),
				db: len(tenants) + 1})
		}
	}
	p := startSharedPort(t)
	for _, a := range tenants {
		p.admin(t, "access", "allow", a.account, "-db", fmt.Sprint(a.db), "-channels", a.account+":")
		p.setPasswords(t, a, "the-first-password-of-"+a.account)
		a.user = &loginUser{site: a.name, url: p.deploy(t, a)}
		a.user.logIn(t)
	}

	browseDuring(t, "the leader's death", tenants, func() {
		p.waitForLeader(t).Kill()
		p.waitForLeader(t)
	})
	p.checkNoWarnings(t)
	p.expectWarnings(symptom.KindOldPassword)     // It may outlast the last rotation by a few seconds.
	p.expectWarnings(symptom.KindRefusedRequests) // The test now tries old passwords and others' databases.
	for _, a := range tenants {
		old := a.password
		browseDuring(t, "a second password", tenants, func() { p.setPasswords(t, a, "the-second-"+old, old) })
		a.user.url = p.deploy(t, a)
		if !a.user.isLoggedIn(t) {
			t.Errorf("%s has lost its user to the new password", a.name)
		}
		browseDuring(t, "the removal of a password", tenants, func() { p.setPasswords(t, a, a.password) })
		if _, err := p.dial(t, old); err == nil || !strings.Contains(err.Error(), "WRONGPASS") {
			t.Errorf("the old password of %s got %v, want WRONGPASS", a.name, err)
		}
	}

	for i, a := range tenants {
		p.expectIsolation(t, a, tenants[(i+1)%len(tenants)])
	}
	browseDuring(t, "the end", tenants, func() {})
}

// browseDuring loads each tenant's page before, during and after the event. Every page must know its user.
func browseDuring(t *testing.T, what string, tenants []*tenant, event func()) {
	var wg sync.WaitGroup
	over := make(chan struct{})
	defer wg.Wait()
	defer close(over)
	for _, a := range tenants {
		wg.Go(func() {
			for isLast := false; !isLast; {
				select {
				case <-over:
					isLast = true
				case <-time.After(loadInterval):
				}
				a.user.expectPage(t, a.name+" during "+what, a.user.url, memberPage)
			}
		})
	}
	event()
}

// expectIsolation checks that intruder can neither read, flush nor watch the login of victim's user.
func (p *sharedPort) expectIsolation(t *testing.T, intruder, victim *tenant) {
	connect := func(a *tenant, db int) *workload.Conn {
		c, err := p.dial(t, a.password)
		testutil.OK(t, err)
		_, err = c.Do("SELECT", fmt.Sprint(db))
		testutil.OK(t, err)
		return c
	}
	key, err := connect(victim, victim.db).Do("RANDOMKEY")
	testutil.OK(t, err)
	for _, command := range [][]string{{"GET", key}, {"KEYS", "*"}, {"WATCH", key}, {"DEL", key}, {"FLUSHDB"},
		{"FLUSHALL"}, {"EVAL", "return redis.call('GET', KEYS[1])", "1", key},
		{"PSUBSCRIBE", fmt.Sprintf("__keyspace@%d__:*", victim.db)}, {"SUBSCRIBE", victim.account + ":news"}} {
		c := connect(intruder, victim.db)
		_, err := c.Do(command...)
		if err == nil && command[0] == "PSUBSCRIBE" { // Such a subscription is accepted, but must stay silent.
			victim.user.expectPage(t, victim.name, victim.user.url, memberPage)
			if reply, _ := c.Do("PING", "last"); reply != "[pong last]" {
				t.Errorf("%s has learned of a change of %s's keys", intruder.name, victim.name)
			}
		} else if err == nil || !strings.Contains(err.Error(), "NOPERM") {
			t.Errorf("%s by %s in the database of %s: got %v, want NOPERM", command[0], intruder.name, victim.name, err)
		}
	}
}
