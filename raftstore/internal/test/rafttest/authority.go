package rafttest

import (
	"log/slog"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/raftstore"
)

// An Authority is a certificate authority that issues certificates for tests.
type Authority struct {
	t   testing.TB
	Dir string
}

// NewAuthority creates an Authority in a temporary directory.
func NewAuthority(t testing.TB) Authority {
	a := Authority{t, t.TempDir()}
	testutil.OK(t, tlsconf.InitCA(a.Dir, "test", time.Now()))
	return a
}

// Issue issues a certificate with the given role and name, and loads it.
func (a Authority) Issue(role tlsconf.Role, name string) *tlsconf.Source {
	a.t.Helper()
	made, err := tlsconf.NewCert(a.Dir, tlsconf.Request{Role: role, Name: name, Force: true}, time.Now())
	testutil.OK(a.t, err)
	s, err := tlsconf.Load(tlsconf.Dir(made), slog.New(slog.DiscardHandler))
	testutil.OK(a.t, err)
	return s
}

// Secure issues a certificate for the node configured by cfg, and makes the node use it for mutual TLS with its peers.
func (a Authority) Secure(cfg *raftstore.Config) {
	cfg.Security = tlsconf.Nodes{Source: a.Issue(tlsconf.Node, cfg.Name)}
}
