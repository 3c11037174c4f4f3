package main

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

const refusable = "clients may refuse the certificate"

// TestCheckWarnsAboutUncoveredHost checks that -check warns once if the certificate, which is for 127.0.0.1, lacks a
// host that the node advertises, and that -check still succeeds.
func TestCheckWarnsAboutUncoveredHost(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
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
			testutil.OK(t, run(t.Context(), append(strings.Fields(args), "-check", "-node", "n1", "-certs", certs,
				"-data", testutil.ShortDir(t)), &out, &log))
			if strings.Count(log.String(), refusable) != warnings ||
				strings.Count(log.String(), "valid for 127.0.0.1, not for 127.0.0.2") != warnings {
				t.Errorf("%s: want %d warnings, got %s", args, warnings, &log)
			}
		}
	})
}

func TestStartWarnsAboutUncoveredHost(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		certs := certificates(t, map[string]tlsconf.Role{"n1": tlsconf.Node}) + "/n1"
		p := start(t, "-listen", "IP:127.0.0.1:0", "-redis", "TLS:127.0.0.1:0", "-redis-advertise", "TLS:127.0.0.2:1",
			"-node", "n1", "-certs", certs, "-data", testutil.ShortDir(t))
		testutil.Until(t, func() error {
			if log := p.Log.String(); !strings.Contains(log, refusable) {
				return errors.New(log)
			}
			return nil
		})
	})
}

// TestFailedLookupIsNoFinding checks that a certificate is reported only if all lookups have succeeded.
func TestFailedLookupIsNoFinding(t *testing.T) {
	ca := certificates(t, nil)
	noSuchHost, timeout := &net.DNSError{IsNotFound: true}, &net.DNSError{IsTimeout: true}
	for _, c := range []struct {
		host            string
		dns, interfaces error
		warning         bool
	}{
		{host: "10.0.0.9"},
		{host: "10.0.0.1", warning: true},
		{host: "10.0.0.1", dns: timeout, warning: true},
		{host: "10.0.0.9", interfaces: syscall.EAFNOSUPPORT}, // in a sandbox without AF_NETLINK
		{host: "cache.test", dns: noSuchHost, warning: true},
		{host: "cache.test", dns: timeout},
		{host: "cache.test", dns: &net.DNSError{IsTemporary: true}},
	} {
		request := tlsconf.Request{Role: tlsconf.Node, Name: "n1", Hosts: []string{c.host}, Force: true}
		_, err := tlsconf.NewCert(ca, request, time.Now())
		testutil.OK(t, err)
		opts, err := parse([]string{"-listen", "TLS:1", "-node", "n1", "-certs", ca + "/n1"}, io.Discard)
		testutil.OK(t, err)
		testutil.OK(t, opts.loadCerts(slog.New(slog.DiscardHandler)))
		dns := new(testutil.Resolver)
		dns.Fail(testutil.DNSFault{Err: c.dns})
		opts.resolver = dns
		var log bytes.Buffer
		opts.warnUncoveredHostsOf(t.Context(), func() ([]net.Addr, error) {
			if c.interfaces != nil {
				return nil, c.interfaces
			}
			return []net.Addr{&net.IPNet{IP: net.IPv4(10, 0, 0, 9).To4(), Mask: net.CIDRMask(24, 32)}}, nil
		}, slog.New(slog.NewTextHandler(&log, nil)))
		if strings.Contains(log.String(), refusable) != c.warning {
			t.Errorf("%+v: got the log %q", c, &log)
		}
	}
}
