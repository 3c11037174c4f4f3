package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// httpdConf is a configuration template for Apache httpd. The session cache settings are in the last lines. ServerName
// includes the same port on all machines, because httpd binds TLS sessions to the name and port.
const httpdConf = `
ServerRoot /usr/lib/apache2
PidFile %[1]s/pid
Mutex file:%[1]s
ErrorLog %[1]s/log
LogLevel warn ssl:info
Listen %[2]s
LoadModule mpm_event_module modules/mod_mpm_event.so
LoadModule authz_core_module modules/mod_authz_core.so
LoadModule socache_%[5]s_module modules/mod_socache_%[5]s.so
LoadModule ssl_module modules/mod_ssl.so
User www-data
Group www-data
DocumentRoot %[1]s

ServerName interop.test:443
SSLEngine on
SSLCertificateFile %[3]s
SSLCertificateKeyFile %[4]s
SSLSessionTickets off
SSLSessionCache %[5]s:%[6]s
SSLSessionCacheTimeout 300
`

func httpd(module string) program {
	return program{
		name: "httpd " + module, needs: []string{"apache2"}, store: original[module],
		start: func(t *testing.T, at endpoints) instance {
			return configured(t, "apache2", []string{"apache2", "-X", "-f"}, func(dir, listen string) string {
				return fmt.Sprintf(httpdConf, dir, listen, certificateFile(), certificateKey(), module, at.of(module))
			})
		},
		visits: tls("httpd "+module, browsers...),
	}
}

// original maps the name of a cache module, as httpd and ProFTPD spell it, to the server that the module was written
// for.
var original = map[string]string{"memcache": "memcached", "redis": "redis"}

// of returns the address that the named cache module, "memcache" or "redis", should connect to.
func (p endpoints) of(module string) string {
	if original[module] == "redis" {
		return p.redis
	}
	return p.memcached
}

// configured prepares a program that takes a configuration file as its last argument, without starting it. The function
// conf returns the file's contents, given a working directory and a listen address.
func configured(t *testing.T, name string, command []string, conf func(dir, listen string) string) instance {
	t.Helper()
	dir := t.TempDir()
	at, err := procs.FreeAddresses(1)
	testutil.OK(t, err)
	file := filepath.Join(dir, "conf")
	testutil.OK(t, os.WriteFile(file, []byte(conf(dir, at[0])), 0o600))
	return instance{procs.Process{Name: name, Command: append(command, file)}, at[0]}
}
