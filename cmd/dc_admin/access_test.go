package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/cmd/internal/test/adminsite"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// An accessSite is a node in a bubble, on which a test runs "dc_admin access".
type accessSite struct {
	*adminsite.Site
	client *admin.Client
	dir    string    // the directory for password files, which commands and their output call DIR
	answer io.Reader // what the user types, or nil if there is no terminal

	mu         sync.Mutex
	transcript strings.Builder
}

// startAccessSite starts a site. When the test ends, it checks that no output has the contents of a password file.
func startAccessSite(t *testing.T) *accessSite {
	s := &accessSite{Site: adminsite.Start(t, 1), dir: t.TempDir()}
	s.client = s.Admin(s.Leader())
	t.Cleanup(func() {
		output := s.transcript.String() + s.Audit.String()
		for _, name := range s.files() {
			password := s.password(name)
			if len(password) >= access.MinPassword && strings.Contains(output, password) {
				t.Errorf("the password in %s was printed", name)
			}
		}
	})
	return s
}

// run runs "dc_admin access" with args, and returns its output and its exit status. It adds both to the transcript.
func (s *accessSite) run(ctx context.Context, args string) (output string, status int) {
	var out testutil.Buffer
	opts, set := newOptions()
	operands, err := set.Parse(fronttest.Words("access "+strings.ReplaceAll(args, "DIR", s.dir)), &out)
	if err == nil {
		_, err = set.CheckCommand(operands)
	}
	if err == nil {
		cmd := accessCommand()
		opts.timeout = cmd.timeout
		c := &call{options: opts, node: s.client, operands: operands[1:], out: &out, stderr: &out,
			promptInput: s.answer, untimed: ctx, interrupted: cmd.interruptHint()}
		err = cmd.run(ctx, c)
		err = explain(err, wire.Address{}, c.timeout, c.interrupted)
	}
	status = config.Exit(program, err, &out)
	output = strings.ReplaceAll(out.String(), s.dir, "DIR")
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprintf(&s.transcript, "$ access %s\n%s(exit status %d)\n\n", args, output, status)
	return output, status
}

// record runs commands for the transcript.
func (s *accessSite) record(commands ...string) {
	for _, args := range commands {
		s.run(s.T.Context(), args)
	}
}

// want runs a command, which must exit with status, and print text.
func (s *accessSite) want(args string, status int, text string) {
	s.T.Helper()
	if output, got := s.run(s.T.Context(), args); got != status || !strings.Contains(output, text) {
		s.T.Errorf("access %s: got status %d, want %d and %q in the output:\n%s", args, got, status, text, output)
	}
}

// files returns the names of all files in the site's directory.
func (s *accessSite) files() (names []string) {
	entries, err := os.ReadDir(s.dir)
	testutil.OK(s.T, err)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func (s *accessSite) password(file string) string {
	text, err := os.ReadFile(filepath.Join(s.dir, file))
	testutil.OK(s.T, err)
	return strings.TrimSpace(string(text))
}

// wantLogin checks that the password in file proves name.
func (s *accessSite) wantLogin(name, file string) {
	s.T.Helper()
	if !s.Policy().HasPassword(name, s.password(file)) {
		s.T.Errorf("%s does not have the password in %s", name, file)
	}
}

func TestAccessAllowAndList(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startAccessSite(t)
		s.Store("k", 1, 2, 3)
		s.record("allow shop -db 1,4 -private-channels -channels news:",
			"allow shop -db 1,4,5 -private-channels")
		s.Allow("old-proxy", access.Rule{Write: access.Grant{Databases: []int{9}}, CheckPasswords: true})
		s.record("allow blog -db 2,4 -read-db 1",
			"allow blog -db 1,2,4",
			"allow proxy1 -sessions -serves shop,blog-*",
			"allow proxy1 -serves shop -all",
			"allow proxy1 -serves a/b",
			"allow proxy1 -db 1 -check-passwords",
			"list")
		testutil.Golden(t, "access-allow.golden", s.transcript.String())
	})
}
