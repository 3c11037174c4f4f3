package interop

import (
	"fmt"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// nghttpxAt returns an instance of nghttpx with the given additional options.
func nghttpxAt(t *testing.T, options ...string) instance {
	t.Helper()
	at, err := procs.FreeAddresses(2)
	testutil.OK(t, err)
	// Nothing listens on the backend address, so nghttpx responds with 502 or 503.
	command := []string{"nghttpx", "--conf=/dev/null", "--frontend=" + comma(at[0]), "--backend=" + comma(at[1])}
	command = append(append(command, options...), certificateKey(), certificateFile())
	return instance{procs.Process{Name: "nghttpx", Command: command}, at[0]}
}

var nghttpx = program{
	name: "nghttpx", needs: []string{"nghttpx"}, store: "memcached",
	start: func(t *testing.T, at endpoints) instance {
		return nghttpxAt(t, "--tls-session-cache-memcached="+comma(at.memcached))
	},
	visits: tls("nghttpx", withoutTicket),
}

const stunnelConf = `
foreground = yes
pid =
[interop]
accept = %s
connect = %s
cert = %s
key = %s
sessiond = %s
options = NO_TICKET
`

// stunnel runs stunnel with its TLS sessions in sessiond. It forwards connections to the memcached port, which serves
// as an arbitrary backend.
var stunnel = program{
	name: "stunnel", needs: []string{"stunnel"},
	start: func(t *testing.T, at endpoints) instance {
		return configured(t, "stunnel", []string{"stunnel"}, func(_, listen string) string {
			return fmt.Sprintf(stunnelConf, listen, at.memcached, certificateFile(), certificateKey(), at.sessiond)
		})
	},
	visits: tls("stunnel", client{"TLS 1.2", []string{"-tls1_2"}, "version\r\nquit\r\n"},
		client{"TLS 1.3", []string{"-tls1_3"}, "version\r\nquit\r\n"}),
}

const h2oConf = `
listen:
  host: 127.0.0.1
  port: %s
  ssl:
    certificate-file: %s
    key-file: %s
ssl-session-resumption:
  mode: %s
  %s-store: memcached
  memcached:
    host: 127.0.0.1
    port: %s
    protocol: %s
hosts:
  "interop.test:443":
    paths:
      "/":
        file.dir: /usr/share/doc/h2o
`

// h2oAt returns an instance of h2o that uses memcached for TLS sessions (mode "cache") or for ticket keys (mode
// "ticket").
func h2oAt(t *testing.T, at endpoints, mode, protocol string) instance {
	return configured(t, "h2o", []string{"h2o", "-c"}, func(_, listen string) string {
		return fmt.Sprintf(h2oConf, port(listen), certificateFile(), certificateKey(), mode, mode, port(at.memcached),
			protocol)
	})
}

func h2oSessions(protocol string) program {
	return program{
		name: "h2o " + protocol, needs: []string{"h2o"}, store: "memcached",
		start:  func(t *testing.T, at endpoints) instance { return h2oAt(t, at, "cache", protocol) },
		visits: tls("h2o "+protocol, withoutTicket),
	}
}
