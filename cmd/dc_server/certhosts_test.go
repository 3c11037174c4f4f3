package main

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

const refusable = "clients may refuse the certificate"

// TestCheckWarnsAboutUncoveredHost checks that -check warns once if the certificate, which is for 127.0.0.1, lacks a
// host that the node advertises, and that -check still succeeds.
func TestCheckWarnsAboutUncoveredHost(t *testing.T) {
	certs := certificates(t, map[string]tlsconf.Role{"n1": tlsconf.Node}) + "/n1"
	for args, warnings := range map[string]int{
		"-listen TLS:1":                                                   0,
		"-listen TLS:1 -peer 127.0.0.1:2":                                 0,
		"-listen IP:127.0.0.1:1 -peer 127.0.0.2:2":                        0,
		"-listen TLS:127.0.0.1:1 -peer 127.0.0.2:2":                       0,
		"-listen TLS:1 -peer 127.0.0.2:2":                                 1,
		"-listen TLS:1 -redis TLS:3 -admin TLS:4 -cluster n1=127.0.0.2:2": 1,
		"-redis TLS:1 -peer :2 -advertise 127.0.0.2:2":                    1,
		"-redis TLS:1 -peer 127.0.0.1:2 -redis-advertise TLS:127.0.0.2:1": 1,
	} {
		var out, log bytes.Buffer
		testutil.OK(t, run(t.Context(), append(strings.Fields(args), "-check", "-node", "n1", "-certs", certs, "-data",
			testutil.ShortDir(t)), &out, &log))
		if strings.Count(log.String(), refusable) != warnings ||
			strings.Count(log.String(), "valid for 127.0.0.1, not for 127.0.0.2") != warnings {
			t.Errorf("%s: want %d warnings, got %s", args, warnings, &log)
		}
	}
}

func TestStartWarnsAboutUncoveredHost(t *testing.T) {
	certs := certificates(t, map[string]tlsconf.Role{"n1": tlsconf.Node}) + "/n1"
	p := start(t, "-listen", "IP:127.0.0.1:0", "-redis", "TLS:127.0.0.1:0", "-redis-advertise", "TLS:127.0.0.2:1",
		"-node", "n1", "-certs", certs, "-data", testutil.ShortDir(t))
	testutil.Until(t, func() error {
		if log := p.Log.String(); !strings.Contains(log, refusable) {
			return errors.New(log)
		}
		return nil
	})
}
