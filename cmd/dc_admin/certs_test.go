package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestCerts(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "ca")
	if got := mustRun(t, "certs", "init", dir, "-name", "prod"); !strings.Contains(got,
		"is the CA of the cluster prod") {
		t.Errorf("init printed %q", got)
	}
	got := mustRun(t, "certs", "new", dir, "node", "n1", "127.0.0.1", "n1.example", "-days", "30")
	if want := "ca/n1: distcache://prod/node/n1, for n1.example, 127.0.0.1, until "; !strings.Contains(got, want) {
		t.Errorf("new printed %q, want %q", got, want)
	}
	var shown certificate
	testutil.OK(t, json.Unmarshal([]byte(mustRun(t, "certs", "show", filepath.Join(dir, "n1"), "-json")), &shown))
	if shown.Identity != "distcache://prod/node/n1" || shown.Days != 29 || len(shown.Hosts) != 2 ||
		len(shown.Serial) < 20 {
		t.Errorf("show printed %+v", shown)
	}
	first := shown.Serial
	mustRun(t, "certs", "new", dir, "node", "n1", "-force")
	if err := json.Unmarshal([]byte(mustRun(t, "certs", "show", filepath.Join(dir, "n1"), "-json")),
		&shown); err != nil ||
		shown.Serial == first {
		t.Errorf("after new -force: %+v, %v", shown, err)
	}
}

func TestCertsUsageErrors(t *testing.T) {
	dir := t.TempDir()
	mustRun(t, "certs", "init", dir)
	mustRun(t, "certs", "new", dir, "client", "web1")
	checkUsageErrors(t, map[string]string{
		"certs":                       `"certs" takes "init DIR", "new DIR ROLE NAME" or "show DIR"`,
		"certs sign " + dir:           `"certs" takes "init", "new" or "show", not "sign"`,
		"certs init " + dir + " more": `"certs init" takes one directory, but got the extra argument "more"`,
		"certs new " + dir: `"certs new" takes a directory, a role (node, client, admin or monitor) and a ` +
			"name",
		"certs show " + dir + " more": `"certs show" takes one directory, but got the extra argument "more"`,
		"certs show x -discard":       "-discard applies only to join and restore",
	})
	for args, want := range map[string]string{
		"certs init " + dir:                          "file already exists",
		"certs new " + dir + " client web1":          "Use -force to replace it.",
		"certs new " + dir + " boss web1":            `the role must be node, client, admin or monitor, not "boss"`,
		"certs new " + dir + " node ../n1":           "the name must be",
		"certs new " + dir + "/web1 node n1":         "there is no CA in",
		"certs show " + dir:                          "cert.pem: no such file",
		"certs new " + dir + " node n2 n2.example:1": "a host must be a DNS name or an IP address without a port",
	} {
		if got := errorOutput(t, run(t.Context(), strings.Fields(args), nil, nil)); !strings.Contains(got, want) {
			t.Errorf("%s: %s\nwant %s", args, got, want)
		}
	}
}

// TestCertsWarnings checks that renewing a certificate keeps its hosts, and that dc_admin warns about a new certificate
// that peers or clients would refuse.
func TestCertsWarnings(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()
	mustRun(t, "certs", "init", dir)
	mustRun(t, "certs", "init", other)
	issue := func(ca, args, wantOut, wantWarning string) {
		t.Helper()
		var out, notes strings.Builder
		testutil.OK(t, run(t.Context(), append([]string{"certs", "new", ca}, strings.Fields(args)...), &out, &notes))
		if !strings.Contains(out.String(), wantOut) || !strings.Contains(notes.String(), wantWarning) ||
			wantWarning == "" && notes.Len() > 0 {
			t.Errorf("%s: printed %q and %q, want %q and %q", args, &out, &notes, wantOut, wantWarning)
		}
	}
	issue(dir, "client web", "for no host", "")
	issue(dir, "node n1", "for no host", "names no host")
	issue(dir, "node n1 a.example 10.0.0.1 -force", "for a.example, 10.0.0.1", "")
	issue(dir, "node n1 -force", "for a.example, 10.0.0.1", "")
	issue(dir, "node n1 a.example -force", "for a.example, until", "also valid for 10.0.0.1")
	issue(dir, "client n1 -force", "client/n1", "was for distcache://distcache/node/n1")
	testutil.OK(t, os.Rename(filepath.Join(dir, "web"), filepath.Join(other, "web")))
	issue(other, "client web -force", "client/web", "another CA")
}
