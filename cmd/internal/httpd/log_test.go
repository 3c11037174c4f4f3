package httpd

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
)

func TestRefusedCertificatesAreLogged(t *testing.T) {
	for line, want := range map[string]string{
		"http: TLS handshake error from [::1]:4: web1 has another role": `level=WARN ` +
			`msg="admin listener: handshake failed" remote=[::1]:4 error="web1 has another role"`,
		"http: TLS handshake error from 127.0.0.1:46422: EOF":                                  "",
		"http: TLS handshake error from 127.0.0.1:1: read tcp: read: connection reset by peer": "",
		"http: panic serving 127.0.0.1:1: no":                                                  "",
	} {
		var out bytes.Buffer
		newErrorLog(slog.New(slog.NewTextHandler(&out, nil))).Println(line)
		if got := out.String(); want == "" && got != "" || !strings.HasSuffix(strings.TrimSpace(got), want) {
			t.Errorf("%s: logged %s", line, got)
		}
	}
}
