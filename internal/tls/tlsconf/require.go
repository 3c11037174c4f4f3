package tlsconf

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
)

// A requirement is a check that a program's own certificate must pass. It is called with the credentials in use
// (current) and the credentials about to replace them (next). At startup, current and next are the same.
type requirement func(current, next *credentials) error

// require runs the check r on the certificate in use. If the check passes, require registers r, so that reloaded
// certificates must pass it too.
func (s *Source) require(r requirement) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.current.Load()
	if err := r(m, m); err != nil {
		return err
	}
	s.required = append(s.required, r)
	return nil
}

// checkReplacement returns an error if switching to the given credentials would prevent peers or clients from
// connecting. The caller must hold s.mu.
func (s *Source) checkReplacement(next *credentials) error {
	current := s.current.Load()
	haveClusters := !next.isOrdinary() && !current.isOrdinary()
	if haveClusters && next.identity.Cluster != current.identity.Cluster {
		return withRemedy(fmt.Errorf("the new certificate is for the cluster %s, not %s", next.identity.Cluster,
			current.identity.Cluster), "Install a certificate of this cluster, or restart to change clusters.")
	}
	if next.identity.Role == Monitor && current.identity.Role != Monitor {
		return withRemedy(errors.New("the new certificate has the role monitor, which may only read metrics"),
			"Run %s to issue a certificate with the right role.",
			current.identity.issueCommand(hosts(current.cert.Leaf)...))
	}
	for _, r := range s.required {
		if err := r(current, next); err != nil {
			return err
		}
	}
	return nil
}

var usageNames = map[x509.ExtKeyUsage]string{
	x509.ExtKeyUsageClientAuth: "clientAuth",
	x509.ExtKeyUsageServerAuth: "serverAuth",
}

// permits reports whether c allows an extended key usage. A certificate that lists no usages allows all of them.
func permits(c *x509.Certificate, use x509.ExtKeyUsage) bool {
	listsNone := len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0
	return listsNone || slices.Contains(c.ExtKeyUsage, use) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// checkUsage returns an error if peers would refuse m's certificate for the given extended key usage. Like a peer, it
// checks the whole chain.
func (m *credentials) checkUsage(use x509.ExtKeyUsage) error {
	const remedy = `Ask the CA for a certificate with the extended key usages serverAuth and clientAuth, or make one ` +
		`with "dc_admin certs new".`
	if !permits(m.cert.Leaf, use) {
		return withRemedy(fmt.Errorf("the certificate of %s lacks the extended key usage %s, so peers would refuse it",
			m.holder(), usageNames[use]), remedy)
	}
	if m.pool == nil {
		return nil
	}
	if _, err := verify(m.pool, certificates(*m.cert), use, m.readAt); err != nil {
		return withRemedy(fmt.Errorf("the CA of %s does not allow the extended key usage %s: %w", m.identity,
			usageNames[use], err), remedy)
	}
	return nil
}

// Check returns an error if the loaded certificate cannot be used by the cluster node with the given name. After Check
// has succeeded, every reload checks the new certificate in the same way.
func (n Nodes) Check(name string) error {
	return n.require(func(_, m *credentials) error {
		wanted := Identity{m.identity.Cluster, Node, name}
		switch {
		case m.cert == nil || m.pool == nil:
			return withRemedy(errors.New("nodes need a certificate, its key, and the CA's certificate"),
				"Run %s to create all three.", wanted.issueCommand("HOST"))
		case m.identity.Role != Node:
			return withRemedy(fmt.Errorf("nodes need a certificate with the role node, but this is %s", m.identity),
				"Run %s to issue one.", wanted.issueCommand("HOST"))
		case m.identity.Name != name:
			return withRemedy(fmt.Errorf("the certificate is for %s, but this node is called %s", m.identity, name),
				"-node must match the name in the certificate. Use -node %s, or run %s to issue a certificate "+
					"for this node.", m.identity.Name, wanted.issueCommand("HOST"))
		}
		if err := m.checkUsage(x509.ExtKeyUsageServerAuth); err != nil {
			return err
		}
		return m.checkUsage(x509.ExtKeyUsageClientAuth)
	})
}

// CanConnect returns an error if the loaded certificate cannot be used as a client certificate. After CanConnect has
// succeeded, every reload checks the new certificate in the same way.
func (s *Source) CanConnect() error {
	return s.require(func(_, m *credentials) error {
		if m.cert == nil {
			return nil
		}
		return m.checkUsage(x509.ExtKeyUsageClientAuth)
	})
}

// CanServe returns an error if the loaded certificate cannot be used as a server certificate. After CanServe has
// succeeded, every reload checks the new certificate in the same way. The new certificate must also keep all host names
// and addresses of the current certificate.
func (s *Source) CanServe() error {
	return s.require(func(current, next *credentials) error {
		id := next.identity
		hasUsage := permits(next.cert.Leaf, x509.ExtKeyUsageServerAuth)
		hasClientOnlyRole := !next.isOrdinary() && !id.Role.serves()
		if hasClientOnlyRole && (current.identity.Role.serves() || !hasUsage) {
			return withRemedy(fmt.Errorf("the certificate is for %s, and clients refuse a server with that role", id),
				"A server needs the role node, and a proxy the role client. Run %s to issue a server certificate.",
				Identity{id.Cluster, Node, id.Name}.issueCommand("HOST"))
		}
		if err := next.checkUsage(x509.ExtKeyUsageServerAuth); err != nil {
			return err
		}
		// The new certificate must cover every host of the old certificate, or some clients could no longer connect.
		// Skip this check if the old certificate has expired, since no client can connect anyway.
		old := current.cert.Leaf
		if lost := uncovered(next.cert.Leaf, hosts(old)); len(lost) > 0 && !next.readAt.After(old.NotAfter) {
			return withRemedy(fmt.Errorf("the new certificate is not valid for %s, but the current one is",
				strings.Join(lost, ", ")),
				"Run %s to issue one for the same hosts. To drop a host, restart this program.",
				id.issueCommand(hosts(old)...))
		}
		return nil
	})
}

// serves reports whether clients accept a server with this role.
func (r Role) serves() bool { return r == Node || r == Client }

// uncovered returns the hosts in list that the certificate c does not cover.
func uncovered(c *x509.Certificate, list []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(host string) bool {
		return slices.Contains(c.DNSNames, host) || c.VerifyHostname(host) == nil
	})
}

// CheckHost returns an error if the certificate does not cover host, the host on which the server listens. An empty
// host means all interfaces.
//
// CheckHost accepts an IP address if the certificate has DNS names, and a DNS name if it has IP addresses, because the
// name may resolve to the address.
func (s *Source) CheckHost(host string) error {
	m := s.current.Load()
	leaf := m.cert.Leaf
	all := hosts(leaf)
	otherKind := len(leaf.IPAddresses)
	if net.ParseIP(host) != nil {
		otherKind = len(leaf.DNSNames)
	}
	switch {
	case len(all) == 0:
		return withRemedy(errors.New("the certificate names no host, so clients that verify the host refuse it"),
			"Run %s with the HOST that clients connect to.", m.identity.issueCommand("HOST"))
	case host != "" && otherKind == 0 && leaf.VerifyHostname(host) != nil:
		return withRemedy(fmt.Errorf("the certificate is valid for %s, not for %s", strings.Join(all, ", "), host),
			"Run %s to issue a certificate that includes this host.", m.identity.issueCommand(append(all, host)...))
	}
	return nil
}
