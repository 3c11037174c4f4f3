package reference

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tickets"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/raftstore"
)

// adminPage is not generated. The tests in this file compare its tables with the code.
const adminPage = "admin-api.md"

var (
	// listedRoute matches a route and its method.
	listedRoute = regexp.MustCompile("`((GET|POST) /[^`]*)`")
	firstCell   = regexp.MustCompile(`(?m)^\|[^|]*`)
	fieldName   = regexp.MustCompile("`(\\w+)`")
)

// roleOfMethod holds the role that, according to the page, each method needs.
var roleOfMethod = map[string]string{"GET": "monitor", "POST": "admin"}

// TestAdminRoutes sends each route in the source to a node and a proxy, and checks that the page lists exactly the
// routes that each of them serves, with the roles that they demand.
func TestAdminRoutes(t *testing.T) {
	testutil.Large(t)
	s := newSite(t)
	routes := testutil.AdminRoutes(t)
	clients := map[string]*http.Client{"monitor": s.client("monitor"), "admin": s.client("admin")}
	unserved := slices.Clone(routes)
	for _, d := range s.startNodeAndProxy() {
		var served, listed []string
		for _, route := range routes {
			if role := neededRole(t, clients, d, route); role != "" {
				served = append(served, route+" for the role "+role)
				unserved = slices.DeleteFunc(unserved, func(r string) bool { return r == route })
			}
		}
		heading := "## Routes of a " + d.kind
		for _, row := range listedRoute.FindAllStringSubmatch(section(t, heading), -1) {
			listed = append(listed, row[1]+" for the role "+roleOfMethod[row[2]])
		}
		checkListed(t, heading, listed, served)
	}
	if len(unserved) > 0 {
		t.Errorf("no daemon serves %q: add the setting that enables these routes to site.start", unserved)
	}
}

// neededRole returns the least role to which d serves route, or "" if it serves the route to neither of the clients.
// It also checks that a client without TLS is treated like the role monitor.
func neededRole(t *testing.T, clients map[string]*http.Client, d daemon, route string) string {
	t.Helper()
	monitor := serves(t, clients["monitor"], "https://"+d.adminTLS, route)
	if plain := serves(t, clients["monitor"], "http://"+d.admin, route); plain != monitor {
		t.Errorf("a %s serves %s to the role monitor: %t, but without TLS: %t", d.kind, route, monitor, plain)
	}
	switch {
	case monitor:
		return "monitor"
	case serves(t, clients["admin"], "https://"+d.adminTLS, route):
		return "admin"
	}
	return ""
}

// serves reports whether a request for route reaches its handler. The request has no body, so it changes nothing.
func serves(t *testing.T, client *http.Client, origin, route string) bool {
	t.Helper()
	method, path, _ := strings.Cut(route, " ")
	request, err := http.NewRequestWithContext(t.Context(), method, origin+path, nil)
	testutil.OK(t, err)
	response, err := client.Do(request)
	testutil.OK(t, err)
	defer response.Body.Close()
	refusals := []int{http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed}
	return !slices.Contains(refusals, response.StatusCode)
}

// client returns an HTTP client that has the certificate of role.
func (s *site) client(role string) *http.Client {
	dir := filepath.Join(s.dir, "ca", role)
	certificate, err := tls.LoadX509KeyPair(filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"))
	testutil.OK(s.t, err)
	config := &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(read(s.t, filepath.Join(dir, "ca.pem"))))
	transport := &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}
	return &http.Client{Transport: transport, Timeout: testutil.Timeout}
}

// TestAdminFields checks that the page lists exactly the JSON fields of the status and the members.
func TestAdminFields(t *testing.T) {
	for heading, fields := range map[string][]string{
		"### Status":       jsonFields(reflect.TypeFor[raftstore.Status]()),
		"### Member":       jsonFields(reflect.TypeFor[raftstore.Member]()),
		"### Process":      jsonFields(reflect.TypeFor[raftstore.Process]()),
		"### Database":     jsonFields(reflect.TypeFor[raftstore.Databases]().Elem()),
		"### Load":         jsonFields(reflect.TypeFor[loadstats.Recent]()),
		"### Slow request": jsonFields(reflect.TypeFor[loadstats.Slow]()),
		"### Problem":      jsonFields(reflect.TypeFor[loadstats.Problem]()),
		"### Server":       jsonFields(reflect.TypeFor[proxy.ServerStatus]()),
		"### Key file":     jsonFields(reflect.TypeFor[tickets.Status]()),
		// dc_client adds three fields in its package main, which cannot be imported.
		"### Proxy status": append(jsonFields(reflect.TypeFor[proxy.Status]()), "tickets", "tickets_command_error",
			"certificates"),
		"### Served certificate": jsonFields(reflect.TypeFor[loadstats.Certificate]()),
	} {
		var listed []string
		for _, cell := range firstCell.FindAllString(section(t, heading), -1) {
			for _, match := range fieldName.FindAllStringSubmatch(cell, -1) {
				listed = append(listed, match[1])
			}
		}
		checkListed(t, heading, listed, fields)
	}
}

// jsonFields returns the names of a struct's fields in JSON. It omits an embedded Process, which has its own table.
func jsonFields(object reflect.Type) (names []string) {
	for field := range object.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch {
		case field.Type == reflect.TypeFor[raftstore.Process]():
		case field.Anonymous:
			names = append(names, jsonFields(field.Type)...)
		case field.IsExported() && name != "-":
			names = append(names, name)
		}
	}
	return names
}

// section returns the text of the page from heading to the next heading of the same level.
func section(t *testing.T, heading string) string {
	t.Helper()
	_, text, found := strings.Cut(read(t, adminPage), "\n"+heading+"\n")
	if !found {
		t.Fatalf("%s has no heading %q", adminPage, heading)
	}
	level, _, _ := strings.Cut(heading, " ")
	text, _, _ = strings.Cut(text, "\n"+level+" ")
	return text
}

// checkListed reports the differences between the items that are listed under heading and the actual items.
func checkListed(t *testing.T, heading string, listed, actual []string) {
	t.Helper()
	for _, item := range actual {
		if !slices.Contains(listed, item) {
			t.Errorf("edit docs/reference/%s: %q lacks %s", adminPage, heading, item)
		}
	}
	for _, item := range listed {
		if !slices.Contains(actual, item) {
			t.Errorf("edit docs/reference/%s: %q lists %s, which the code does not have", adminPage, heading, item)
		}
	}
}
