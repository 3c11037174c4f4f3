package tlsconf

import (
	"crypto/x509"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/base/nodename"
)

// A Role determines what the holder of a certificate is allowed to do.
type Role string

// These are the roles that a certificate can have.
const (
	Node    Role = "node"    // Node is a cluster member. It has the permissions of all other roles.
	Client  Role = "client"  // Client is an application host, such as a web server, that uses the cache.
	Admin   Role = "admin"   // Admin may run every dc_admin command.
	Monitor Role = "monitor" // Monitor may read metrics and run the read-only dc_admin commands.
)

// Roles lists every valid role.
var Roles = []Role{Node, Client, Admin, Monitor}

// An Identity identifies the holder of a certificate. It is stored in the certificate as a subject alternative name:
// the URI distcache://CLUSTER/ROLE/NAME.
type Identity struct {
	Cluster string
	Role    Role
	Name    string
}

const scheme = "distcache"

func (i Identity) String() string {
	return scheme + "://" + i.Cluster + "/" + string(i.Role) + "/" + i.Name
}

// URI returns the identity as the URI that is stored in a certificate.
func (i Identity) URI() *url.URL {
	return &url.URL{Scheme: scheme, Host: i.Cluster, Path: "/" + string(i.Role) + "/" + i.Name}
}

// ParseIdentity parses distcache://CLUSTER/ROLE/NAME. It accepts only the exact form that [Identity.String] produces.
func ParseIdentity(s string) (Identity, error) {
	rest, ok := strings.CutPrefix(s, scheme+"://")
	parts := strings.Split(rest, "/")
	if !ok || len(parts) != 3 {
		return Identity{}, fmt.Errorf("identity %.200q is not of the form distcache://CLUSTER/ROLE/NAME", s)
	}
	i := Identity{parts[0], Role(parts[1]), parts[2]}
	if !nodename.Valid(i.Cluster) || !nodename.Valid(i.Name) {
		return Identity{}, fmt.Errorf("%.200q: the cluster and the name must each be %s", s, nodename.Rule)
	}
	if err := i.Role.check(); err != nil {
		return Identity{}, err
	}
	return i, nil
}

func (r Role) check() error {
	if slices.Contains(Roles, r) {
		return nil
	}
	return fmt.Errorf("the role must be node, client, admin or monitor, not %.100q", string(r))
}

// IdentityOf returns the identity in c. It returns an error unless c contains exactly one distcache:// URI.
func IdentityOf(c *x509.Certificate) (Identity, error) {
	var found []*url.URL
	for _, u := range c.URIs {
		if u.Scheme == scheme {
			found = append(found, u)
		}
	}
	if len(found) != 1 {
		return Identity{}, fmt.Errorf("the certificate has %d URIs of the form distcache://CLUSTER/ROLE/NAME, but "+
			"needs exactly one", len(found))
	}
	return ParseIdentity(found[0].String())
}
