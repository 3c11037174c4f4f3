package interop

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// These are the path of Postfix's master daemon and its configuration templates. Postfix binds TLS sessions to the
// service name in master.cf, so two instances cannot use different TCP ports. They listen on Unix sockets instead.
const (
	master = "/usr/lib/postfix/sbin/master"
	mainCF = `
compatibility_level = 3.7
queue_directory = %[1]s/queue
data_directory = %[1]s/data
maillog_file = /dev/stdout
inet_interfaces = loopback-only
myhostname = interop.test
mydestination =
alias_maps =
local_recipient_maps =
smtpd_recipient_restrictions = reject
smtpd_relay_restrictions = reject
smtpd_tls_security_level = may
smtpd_tls_cert_file = %[2]s
smtpd_tls_key_file = %[3]s
smtpd_tls_session_cache_database = memcache:%[1]s/memcache.cf
tls_ssl_options = NO_TICKET
`
	masterCF = `
smtp     unix       n - n - - smtpd
tlsmgr   unix       - - n - 1 tlsmgr
postlog  unix-dgram n - n - 1 postlogd
rewrite  unix       - - n - - trivial-rewrite
anvil    unix       - - n - 1 anvil
proxymap unix       - - n - - proxymap
`
)

// postfix runs a Postfix SMTP server that listens on a Unix socket and caches TLS sessions in memcached.
var postfix = program{
	name: "Postfix", needs: []string{master}, root: true, store: "memcached",
	start: func(t *testing.T, at endpoints) instance {
		dir := testutil.ShortDir(t)
		testutil.OK(t, os.Chmod(dir, 0o755))
		for name, text := range map[string]string{"master.cf": masterCF,
			"main.cf":     fmt.Sprintf(mainCF, dir, certificateFile(), certificateKey()),
			"memcache.cf": "memcache = inet:" + at.memcached + "\nmax_try = 1\n"} {
			testutil.OK(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
		}
		owner, err := user.Lookup("postfix")
		testutil.OK(t, err)
		uid, err := strconv.Atoi(owner.Uid)
		testutil.OK(t, err)
		// Create the directories by hand. "postfix check" would create them too, but takes several seconds.
		testutil.OK(t, os.MkdirAll(filepath.Join(dir, "queue", "pid"), 0o755))
		for _, own := range []string{"data", "queue/private", "queue/public"} {
			testutil.OK(t, os.Mkdir(filepath.Join(dir, own), 0o755))
			testutil.OK(t, os.Chown(filepath.Join(dir, own), uid, -1))
		}
		return instance{procs.Process{Name: "postfix", Command: []string{master, "-c", dir, "-s"}},
			filepath.Join(dir, "queue", "public", "smtp")}
	},
	visits: tls("Postfix", client{"TLS 1.2", []string{"-tls1_2", "-starttls", "smtp"}, "QUIT\r\n"},
		client{"TLS 1.3", []string{"-tls1_3", "-starttls", "smtp"}, "QUIT\r\n"}),
}
