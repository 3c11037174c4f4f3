package interop

import (
	"fmt"
	"testing"
)

// proftpdConf is a configuration template for ProFTPD. The session cache settings are in the last lines.
const proftpdConf = `
ModulePath /usr/lib/proftpd
LoadModule mod_tls.c
LoadModule mod_%[2]s.c
LoadModule mod_tls_%[2]s.c
ServerType standalone
ServerName interop
UseIPv6 off
DefaultAddress 127.0.0.1
SocketBindTight on
Port %[3]s
User nobody
Group nogroup
PidFile %[1]s/pid
ScoreboardFile %[1]s/scoreboard
WtmpLog off

%[4]s
TLSEngine on
TLSProtocol TLSv1.2
TLSRSACertificateFile %[5]s
TLSRSACertificateKeyFile %[6]s
TLSSessionTickets off
TLSSessionCache %[2]s:
`

func proftpd(module string) program {
	settings := map[string]string{"memcache": "MemcacheEngine on\nMemcacheServers ",
		"redis": "RedisEngine on\nRedisServer "}
	return program{
		name: "ProFTPD " + module, needs: []string{"proftpd", "/usr/lib/proftpd/mod_tls_redis.so"},
		store: original[module],
		start: func(t *testing.T, at endpoints) instance {
			return configured(t, "proftpd", []string{"proftpd", "-n", "-c"}, func(dir, listen string) string {
				return fmt.Sprintf(proftpdConf, dir, module, port(listen), settings[module]+at.of(module),
					certificateFile(), certificateKey())
			})
		},
		visits: tls("ProFTPD "+module,
			client{"TLS 1.2", []string{"-tls1_2", "-starttls", "ftp"}, "QUIT\r\n"}),
	}
}
