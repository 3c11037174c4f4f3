package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

func certsCommand() *command {
	return &command{
		name:        "certs",
		operands:    "init|new|show DIR ...",
		subcommands: []string{"init", "new", "show"},
		summary:     "make certificates for TLS, without a server",
		about: `"certs init DIR" makes a small CA in a directory, for one cluster, which -name names. Keep that
directory where nobody else reads it, best on a machine that is neither a node nor a web server.

"certs new DIR ROLE NAME HOST..." makes a certificate by the CA in DIR. DIR/NAME then has cert.pem,
key.pem and ca.pem: copy that directory to its machine, chown it to the user whom the program there
runs as, and name it with -certs. NAME is a node's -node, or what you like to call a machine. Each
HOST is a DNS name or an IP address at which others connect to it. The roles are
  node      a dc_server; NAME must be its -node
  client    a web server's machine: dc_client and programs of your own
  admin     may do with dc_admin what the admin socket can
  monitor   may read with dc_admin, and fetch metrics
-force replaces a certificate that is there. A running program notices the new files by itself.

"certs show DIR" shows whose certificate cert.pem in DIR is and for how long it is valid.`,
		flags: []string{"name", "days", "force"},
		run:   certs,
	}
}

func certs(_ context.Context, c *call) error {
	if len(c.operands) < 2 {
		return config.Usagef("certs takes init DIR, new DIR ROLE NAME, or show DIR")
	}
	dir, rest := c.operands[1], c.operands[2:]
	switch verb := c.operands[0]; verb {
	case "init":
		if len(rest) > 0 {
			return config.Usagef("certs init takes one directory, and was given %q too", rest[0])
		}
		return c.initCerts(dir)
	case "new":
		if len(rest) < 2 {
			return config.Usagef("certs new takes a directory, a role (node, client, admin or monitor) and a name")
		}
		return c.newCert(dir, tlsconf.Request{Role: tlsconf.Role(rest[0]), Name: rest[1], Hosts: rest[2:]})
	case "show":
		if len(rest) > 0 {
			return config.Usagef("certs show takes one directory, and was given %q too", rest[0])
		}
		return c.showCert(dir, tlsconf.Info{})
	default:
		return config.Usagef("certs takes init, new or show, not %q", verb)
	}
}

func (c *call) initCerts(dir string) error {
	if err := tlsconf.InitCA(dir, c.name, time.Now()); err != nil {
		return err
	}
	return c.printSuccess("%s is the CA of the cluster %s. Its key, ca-key.pem, makes members and admins: keep it to yourself.",
		sanitize(dir), c.name)
}

func (c *call) newCert(dir string, r tlsconf.Request) error {
	r.Life, r.Force = time.Duration(c.days)*24*time.Hour, c.force
	previous, _ := tlsconf.Show(filepath.Join(dir, r.Name)) // zero if there is no readable certificate to replace
	if len(r.Hosts) == 0 {
		r.Hosts = previous.Hosts
	}
	made, err := tlsconf.NewCert(dir, r, time.Now())
	if errors.Is(err, fs.ErrExist) {
		return config.Hint(err, "-force replaces it.")
	}
	if err != nil {
		return err
	}
	return c.showCert(made, previous)
}

// A certificate is the JSON output of certs show.
type certificate struct {
	Dir       string    `json:"dir"`
	Identity  string    `json:"identity"`
	Hosts     []string  `json:"hosts"`
	NotBefore time.Time `json:"not_before"`
	NotAfter  time.Time `json:"not_after"`
	Days      int       `json:"days_left"`
	Serial    string    `json:"serial"`
}

// showCert prints the certificate in dir, and warns if peers would refuse it. previous is the certificate that it has
// replaced, if any.
func (c *call) showCert(dir string, previous tlsconf.Info) error {
	info, err := tlsconf.Show(dir)
	if err != nil {
		return err
	}
	for _, warning := range info.Warnings(previous) {
		fmt.Fprintf(c.stderr, "warning: %s\n", sanitize(warning))
	}
	left := time.Until(info.NotAfter)
	out := certificate{dir, info.Identity.String(), info.Hosts, info.NotBefore, info.NotAfter, int(left.Hours() / 24),
		info.Serial}
	if c.json {
		return c.printJSON(out)
	}
	until := fmt.Sprintf("until %s (%d days)", out.NotAfter.Format(time.DateOnly), out.Days)
	if left < 0 {
		until = "expired on " + out.NotAfter.Format(time.DateOnly)
	}
	_, err = fmt.Fprintf(c.out, "%s: %s, for %s, %s\n", sanitize(dir), out.Identity, info.Reach(), until)
	return err
}
