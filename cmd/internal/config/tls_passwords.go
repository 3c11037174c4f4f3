package config

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"slices"

	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire"
)

// ConfigurePasswordListeners is like ConfigureListeners, for addresses whose clients present a password instead of a
// certificate. The addresses show the certificate in files, which [TLS.Watch] and [TLS.Reload] then cover too. If files
// names none, they show the program's own certificate. The result is the configuration of these listeners, or nil if
// there is neither a TLS address nor a certificate in files.
//
// An expired certificate in files does not prevent the start, because the program's other ports do not depend on it.
func (t *TLS) ConfigurePasswordListeners(flag string, addresses []wire.Address, files tlsconf.Files,
	log *slog.Logger) (config *tls.Config, err error) {
	if files.Cert == "" && !slices.ContainsFunc(addresses, wire.Address.Secure) {
		return nil, nil
	}
	source := t.source
	if files.Cert != "" {
		files.MayBeExpired = true
		if source, err = tlsconf.Load(files, log.With("flag", flag+"-cert")); err != nil {
			return nil, UnusableFile(fmt.Sprintf("%s-cert, %[1]s-key", flag), err)
		}
		t.passwordSource = source
	}
	if source == nil || source.Leaf() == nil {
		return nil, Usagef("%s needs a certificate for its TLS address: set %[1]s-cert and %[1]s-key, or -certs", flag)
	}
	if err := source.CanServe(); err != nil {
		return nil, UnusableFile(flag, err)
	}
	t.servesOwn = t.servesOwn || source == t.source
	config = source.Server(tlsconf.ServerOptions{MinVersion: t.version(), NoClientCert: true})
	for i, a := range addresses {
		if !a.Secure() {
			continue
		}
		t.checkHostIn(source, flag, a, log)
		addresses[i] = a.WithTLS(&wire.TLS{Config: config, Explain: tlsconf.Explain})
	}
	return config, nil
}

// passwordListener is the value of loadstats.Certificate.Listener for t.passwordSource.
const passwordListener = "redis-auth"

// Sources yields all certificates that have been read, each with its value of loadstats.Certificate.Listener.
func (t *TLS) Sources(yield func(listener string, source *tlsconf.Source) bool) {
	if t.source != nil && !yield("", t.source) {
		return
	}
	if t.passwordSource != nil {
		yield(passwordListener, t.passwordSource)
	}
}

// Served describes the certificates that the listeners show now.
func (t *TLS) Served() (list []loadstats.Certificate) {
	for listener, source := range t.Sources {
		if source != t.source || t.servesOwn {
			list = append(list, loadstats.Certificate{Listener: listener, Holder: source.Holder(),
				ValidFrom: source.NotBefore().UTC(), Expires: source.NotAfter().UTC(), Trouble: source.ReloadError()})
		}
	}
	return list
}
