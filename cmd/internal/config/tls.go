package config

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire"
)

// TLS holds the certificate settings that all tools share.
type TLS struct {
	Denied []string // Denied lists the names that every listener refuses. dc_server sets it from -peer-deny.

	dir    string
	files  tlsconf.Files
	server string
	allow  []string
	min    string
	// source provides the loaded certificates. It is nil before Load, or if no certificates are configured.
	source *tlsconf.Source
	log    *slog.Logger // log receives warnings about the certificates. Load sets it.
	// passwordSource provides the certificate for the clients with passwords. It is nil unless they have their own.
	passwordSource *tlsconf.Source
	servesOwn      bool // servesOwn is true if some listener shows the certificate of source.

	// hostErr is non-nil if the certificate is not valid for the host name of some listener. It describes the first
	// such listener.
	hostErr error
	// listeners holds the TLS listeners whose host is included in the certificate.
	listeners []ListenAddr
}

// TLS adds the certificate flags. If listens is true, it also adds -tls-allow, which applies only to listeners.
func (s *Set) TLS(listens bool) *TLS {
	t := &TLS{min: "1.3"}
	s.Group("Certificates")
	s.String(&t.dir, "certs", "DIR", "the path of a directory",
		"directory with this machine's certificate (cert.pem), its private key (key.pem) and the CA certificate "+
			"(ca.pem), as created by \"dc_admin certs\"; required for TLS:HOST:PORT addresses")
	s.String(&t.files.Cert, "tls-cert", "FILE", "the path of a file",
		"certificate file, if not in the -certs directory")
	s.String(&t.files.Key, "tls-key", "FILE", "the path of a file", "private key file, if not in the -certs directory")
	s.String(&t.files.CA, "tls-ca", "FILE", "the path of a file",
		"CA certificate file, if not in the -certs directory")
	s.String(&t.server, "tls-name", "HOST", "a host name or IP address",
		"host name to verify in the server's certificate, if it differs from the host in the address")
	if listens {
		s.List("tls-allow", "NAME,…", "a comma-separated list of names",
			"accept only clients whose certificate has one of these names; by default, all of the cluster's "+
				"certificates are accepted",
			func(word string) error { t.allow = append(t.allow, word); return nil })
	}
	s.Choice(&t.min, []string{"1.2", "1.3"}, "tls-min", "minimum TLS version for client connections")
	return t
}

// Given reports whether any certificate file or directory is configured.
func (t *TLS) Given() bool { return t.dir != "" || t.files != tlsconf.Files{} }

// HasCA reports whether a CA certificate is configured. Without one, listeners ask no client for a certificate.
func (t *TLS) HasCA() bool { return t.dir != "" || t.files.CA != "" }

// RequireCerts returns a usage error if one of the addresses uses TLS but no certificates are configured. The error
// names the given flag.
func (t *TLS) RequireCerts(flag string, addresses []wire.Address) error {
	for _, a := range addresses {
		if a.Secure() && !t.Given() {
			return Usagef("%s %v needs a certificate: "+
				"set -certs to a directory created by \"dc_admin certs new\"", flag, a)
		}
	}
	return nil
}

// Load reads the certificate files, if any are configured. The parameter user is the UID that the process will switch
// to, or 0 if it keeps its current user.
func (t *TLS) Load(user int, log *slog.Logger) error {
	if len(t.allow) > 0 && !t.HasCA() {
		return Usagef("-tls-allow needs -certs or -tls-ca: without a CA, clients need no certificate")
	}
	if !t.Given() {
		return nil
	}
	files := t.files
	if t.dir != "" {
		in := tlsconf.Dir(t.dir)
		files = tlsconf.Files{Cert: cmp.Or(files.Cert, in.Cert), Key: cmp.Or(files.Key, in.Key),
			CA: cmp.Or(files.CA, in.CA), Dir: in.Dir}
	}
	files.User = user
	source, err := tlsconf.Load(files, log)
	if err != nil {
		flag := "-certs"
		if t.dir == "" {
			flag = "-tls-cert, -tls-key, -tls-ca"
		}
		return UnusableFile(flag, err)
	}
	t.source, t.log = source, log
	return nil
}

// UnusableFile returns a usage error saying that the file given with flag is unusable because of err. It adds advice if
// there is any, and returns nil if err is nil. The exit status of a usage error tells the service manager that
// restarting would not help.
func UnusableFile(flag string, err error) error {
	if err == nil {
		return nil
	}
	usageErr := Usagef("%s: %w", flag, err)
	if cure := tlsconf.Remedy(err); cure != "" {
		return Hint(usageErr, "%s", cure)
	}
	return usageErr
}

// Source returns the certificates that Load has read, or nil if none are configured.
func (t *TLS) Source() *tlsconf.Source { return t.source }

// Watch reloads the certificates whenever their files change, until ctx is canceled.
func (t *TLS) Watch(ctx context.Context) {
	var wg sync.WaitGroup
	for _, source := range t.Sources {
		wg.Go(func() { source.Watch(ctx) })
	}
	wg.Wait()
}

// Reload reads the certificate files again. On failure it logs a warning and keeps the current certificates.
func (t *TLS) Reload(log *slog.Logger) {
	for _, source := range t.Sources {
		if err := source.Reload(); err != nil {
			log.Warn("cannot reload certificates; keeping the current certificates", "error", err, "cure",
				tlsconf.Remedy(err))
		}
	}
}

// PlainWarning states the risks of an address without TLS that was set with flag. It does not say whether clients are
// restricted, because the cluster's access rules can change at any time, and a proxy's servers have their own settings.
func PlainWarning(flag string) string {
	protection := "access rules"
	if flag == "-redis" {
		protection = "a Redis password or access rules"
	}
	return "traffic on this address is unencrypted, so it can be read and changed in transit; unless " + protection +
		" protect the address, any client can also read and change sessions"
}

// WarnPlain logs a warning for each address that is plaintext TCP and not on the loopback interface.
func WarnPlain(log *slog.Logger, flag string, addresses []wire.Address) {
	for _, a := range addresses {
		if a.Network() == "tcp" && !a.Secure() && !a.Loopback() {
			log.Warn(PlainWarning(flag)+"; use TLS:HOST:PORT with -certs", "flag", flag, "address", a.String())
		}
	}
}

func (t *TLS) version() uint16 {
	if t.min == "1.2" {
		return tlsconf.TLS12
	}
	return tlsconf.TLS13
}

// ConfigureListeners attaches a server TLS configuration to each TLS address in addresses, in place. Call it after
// Load. If a CA is configured, clients must present a certificate with one of the given roles, whose name is not in
// t.Denied. If restrictNames is true and -tls-allow is set, the certificate's name must also be listed there.
func (t *TLS) ConfigureListeners(flag string, addresses []wire.Address, restrictNames bool,
	roles ...tlsconf.Role) error {
	for i, a := range addresses {
		if !a.Secure() {
			continue
		}
		if t.source.Leaf() == nil {
			return Usagef("%s %v needs a certificate and its key, not only the CA certificate: set -certs DIR",
				flag, a)
		}
		if err := t.source.CanServe(); err != nil {
			return UnusableFile(fmt.Sprintf("%s %v", flag, a), err)
		}
		t.servesOwn = true
		if !t.HasCA() {
			t.log.Warn("clients of this address need no certificate; to require one, set -tls-ca", "flag", flag,
				"address", a.String())
		}
		if t.checkHostIn(t.source, flag, a, t.log) {
			t.listeners = append(t.listeners, ListenAddr{Flag: flag, At: a})
		}
		opts := tlsconf.ServerOptions{MinVersion: t.version(), Roles: roles, Denied: t.Denied}
		if restrictNames {
			opts.Names = t.allow
		}
		addresses[i] = a.WithTLS(&wire.TLS{Config: t.source.Server(opts), Explain: tlsconf.Explain})
	}
	return nil
}

// checkHostIn reports whether the certificate of source is valid for a listener's host, and warns if not. The program
// starts anyway, because clients may connect through NAT or may not verify the host name.
func (t *TLS) checkHostIn(source *tlsconf.Source, flag string, a wire.Address, log *slog.Logger) bool {
	host := a.Host()
	if a.AllInterfaces() {
		host = ""
	}
	err := source.CheckHost(host)
	if err != nil {
		WarnRefusable(log, flag, a, err)
		t.hostErr = cmp.Or(t.hostErr, UnusableFile(fmt.Sprintf("%s %v", flag, a), err))
	}
	return err == nil
}

// WarnRefusable logs a warning that clients may reject the server's certificate when they connect to the address a.
// flag is the flag that set a, and err says what the certificate lacks.
func WarnRefusable(log *slog.Logger, flag string, a wire.Address, err error) {
	log.Warn("clients may refuse the certificate", "flag", flag, "address", a.String(), "error", err,
		"cure", tlsconf.Remedy(err))
}

// Listeners returns the TLS listeners that ConfigureListeners has configured. It omits the listeners about whose host
// ConfigureListeners has already logged a warning.
func (t *TLS) Listeners() []ListenAddr { return t.listeners }

// CheckHosts returns an error if the certificate does not cover the host name of every TLS listener. Call it after
// ConfigureListeners. A normal start only warns about such a mismatch, but -check fails.
func (t *TLS) CheckHosts() error { return t.hostErr }

// CanConnect returns an error if servers contains a TLS address and the local certificate cannot be used as a client
// certificate.
func (t *TLS) CanConnect(servers []wire.Address) error {
	if !slices.ContainsFunc(servers, wire.Address.Secure) {
		return nil
	}
	return UnusableFile("-certs", t.source.CanConnect())
}

// ConfigureDialing attaches a client TLS configuration to each TLS address in addresses, in place. Call it after Load.
// The server must present a certificate with the node role (dc_server) or the client role (dc_client).
func (t *TLS) ConfigureDialing(addresses []wire.Address) {
	for i, a := range addresses {
		if !a.Secure() {
			continue
		}
		config := t.source.Client(t.ClientOptions(a))
		addresses[i] = a.WithTLS(&wire.TLS{Config: config, Explain: tlsconf.Explain, Connected: t.source.Track})
	}
}

// ClientOptions returns what the flags demand of the node or proxy at the address a.
func (t *TLS) ClientOptions(a wire.Address) tlsconf.ClientOptions {
	return tlsconf.ClientOptions{
		MinVersion: t.version(),
		Host:       cmp.Or(t.server, a.Host()),
		Roles:      []tlsconf.Role{tlsconf.Node, tlsconf.Client},
	}
}
