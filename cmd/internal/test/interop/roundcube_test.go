package interop

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// roundcubeConf is a template for Roundcube's config.inc.php. The last two lines are the settings for distcache.
const roundcubeConf = `<?php
$config['db_dsnw'] = 'sqlite:///%[1]s/users.db';
$config['temp_dir'] = '%[1]s';
$config['log_driver'] = 'php';
$config['imap_host'] = '%[2]s';
$config['des_key'] = 'only-for-this-test-run-1';
$config['enable_spellcheck'] = false;
$config['session_storage'] = 'redis';
$config['redis_hosts'] = ['%[3]s'];
`

// TestRoundcube checks that two Roundcube servers share logins and logouts, also after the leader is killed.
func TestRoundcube(t *testing.T) {
	needs(t, "php", "/usr/share/roundcube", "/usr/share/doc/roundcube-sqlite3", "/usr/share/doc/php-redis")
	t.Parallel()
	cluster := newProductCluster(t)
	imap := serveIMAP(t)
	data := t.TempDir()
	first := startRoundcube(t, fmt.Sprintf(roundcubeConf, data, imap, cluster.places[0].redis))
	second := startRoundcube(t, fmt.Sprintf(roundcubeConf, data, imap, cluster.places[1].redis))

	early := logInToRoundcube(t, first, "early")
	early.expectPage(t, second, "mail")
	cluster.waitForLeader(t).Kill()
	early.expectPage(t, second, "mail")
	late := logInToRoundcube(t, second, "late")
	late.expectPage(t, first, "mail")

	early.logOutAndKeepCookies(t, second)
	early.expectPage(t, first, "login")
	late.expectPage(t, first, "mail")
	cluster.flush(t) // This proves that the logins are nowhere else.
	late.expectPage(t, second, "login")
}

// startRoundcube runs Debian's Roundcube in PHP's web server with the given configuration, and returns its URL.
func startRoundcube(t *testing.T, conf string) string {
	dir := t.TempDir()
	testutil.OK(t, os.WriteFile(filepath.Join(dir, "config.inc.php"), []byte(conf), 0o600))
	testutil.CopyFile(t, "/etc/roundcube/defaults.inc.php", filepath.Join(dir, "defaults.inc.php"))
	listen := freeAddress(t)
	php := procs.Process{
		Name:    "Roundcube",
		Command: []string{"php", "-S", listen, "-t", "/usr/share/roundcube"},
		Env:     []string{"ROUNDCUBE_CONFIG_DIR=" + dir},
	}
	return startWebServer(t, instance{php, listen})
}

// A mailUser is a browser with cookies. It sends them to both servers, because cookies ignore the port.
type mailUser struct{ browser *http.Client }

func logInToRoundcube(t *testing.T, site, name string) mailUser {
	t.Helper()
	cookies, err := cookiejar.New(nil)
	testutil.OK(t, err)
	user := mailUser{&http.Client{Jar: cookies, Timeout: testutil.Timeout}}
	form := url.Values{"_task": {"login"}, "_action": {"login"}, "_user": {name}, "_pass": {"any"},
		"_token": {user.variable(t, site, "request_token")}}
	response, err := user.browser.PostForm(site, form)
	testutil.OK(t, err)
	readBody(t, response)
	if response.StatusCode != http.StatusOK {
		t.Fatalf("the login failed: %s", response.Status)
	}
	return user
}

// logOutAndKeepCookies logs out with a copy of the cookies, so that only the store knows that they are now invalid.
func (u mailUser) logOutAndKeepCookies(t *testing.T, site string) {
	t.Helper()
	logout := site + "/?_task=logout&_token=" + u.variable(t, site, "request_token")
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, logout, nil)
	testutil.OK(t, err)
	for _, cookie := range u.browser.Jar.Cookies(request.URL) {
		request.AddCookie(cookie)
	}
	otherBrowser := http.Client{Timeout: testutil.Timeout}
	response, err := otherBrowser.Do(request)
	testutil.OK(t, err)
	readBody(t, response)
}

// expectPage checks which start page the user gets: "mail" or "login".
func (u mailUser) expectPage(t *testing.T, site, want string) {
	t.Helper()
	if got := u.variable(t, site, "task"); got != want {
		t.Fatalf("Roundcube shows the %s page, want the %s page", got, want)
	}
}

// variable loads the start page, and returns one of the variables that Roundcube passes to its JavaScript.
func (u mailUser) variable(t *testing.T, site, name string) string {
	t.Helper()
	response, err := u.browser.Get(site)
	testutil.OK(t, err)
	match := regexp.MustCompile(`"` + name + `":"(\w+)"`).FindStringSubmatch(readBody(t, response))
	if match == nil {
		t.Fatalf("the start page (%s) has no variable %s", response.Status, name)
	}
	return match[1]
}

// serveIMAP starts a mock IMAP server, at which every user has an empty inbox, and returns its address.
func serveIMAP(t *testing.T) string {
	listener := testutil.Listen(t, "tcp")
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go answerIMAP(conn)
		}
	}()
	return listener.Addr().String()
}

func answerIMAP(conn net.Conn) {
	defer conn.Close()
	fmt.Fprint(conn, "* OK [CAPABILITY IMAP4rev1] ready\r\n")
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		tag, request, _ := strings.Cut(lines.Text(), " ")
		command, _, _ := strings.Cut(request, " ")
		switch command {
		case "CAPABILITY":
			fmt.Fprint(conn, "* CAPABILITY IMAP4rev1\r\n")
		case "LIST", "LSUB":
			fmt.Fprintf(conn, "* %s () \"/\" INBOX\r\n", command)
		}
		fmt.Fprintf(conn, "%s OK done\r\n", tag)
	}
}
