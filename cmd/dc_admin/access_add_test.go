package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/test/adminsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

func TestAccessAddSaysWhatIsMissing(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startAccessSite(t)
		s.Direct("web1").Connect("GET k")
		s.record("add shop DIR/shop.pw", "allow proxy1 -sessions -serves blog-*", "add shop DIR/shop.pw -cache 1GiB",
			"allow proxy1 -serves *", "default none", "add shop DIR/shop.pw -json")
		s.AuthProxy("proxy1")
		s.record("add blog DIR/blog.pw -cache 5MiB")
		testutil.Golden(t, "access-add.golden", s.transcript.String())

		s.wantLogin("shop", "shop.pw")
		if info, err := os.Stat(filepath.Join(s.dir, "shop.pw")); err != nil || info.Mode() != 0o600 {
			t.Errorf("the password file: got %v and %v, want mode 0600", info, err)
		}
	})
}

func TestAccessAddAtANodeThatChecksPasswords(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startAccessSite(t)
		s.record("default none")
		for address, url := range map[string]string{
			"IP:127.0.0.1:6380": " redis://shop:PASSWORD@127.0.0.1:6380/1\n",
			"TLS:[::1]:6380":    " rediss://shop:PASSWORD@[::1]:6380/1\n",
			"TLS:6380":          " rediss://shop:PASSWORD@HOST:6380/1\n",
			"UNIX:/auth":        " rediss://shop:PASSWORD@HOST:PORT/1\n",
		} {
			s.client = s.Admin(s.Leader(), func(server *admin.Server) {
				server.PasswordAddresses = []wire.Address{testutil.Address(t, address)}
			})
			s.want("add shop DIR/shop.pw", 0, url)
		}
		if strings.Contains(s.transcript.String(), "Still to do") {
			t.Errorf("no step is missing, but the output is:\n%s", &s.transcript)
		}
	})
}

func TestRefusedAccessAddLeavesNothing(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startAccessSite(t)
		s.Allow("blog", adminsite.Writing(1))
		s.want("add blog DIR/a.pw", 1, "has a rule")
		s.want("add shop", 2, "needs a name and a file")
		s.want("add shop-* DIR/a.pw", 2, "is a pattern")
		s.want("add shop@home DIR/a.pw", 2, "is not a name")
		s.want("add shop DIR/a.pw -cache 0", 2, "omit the flag")
		s.want("add shop DIR/a.pw -cache 512", 2, "needs a unit")
		s.want("add shop DIR/a.pw -db 5", 2, "access allow")
		s.want("add shop DIR/missing/a.pw", 1, "cannot create the password file")
		s.want("add shop DIR", 2, "the password file")
		const password = "8fGk2LmQ0pXw7Zr4TyUv9Bn3"
		s.want("add shop "+password, 2, "no such file")
		if strings.Count(s.transcript.String(), password) != 1 { // The transcript has the command line.
			t.Error("a password in place of its file was printed")
		}
		if files, rules := s.files(), s.Policy().Rules; len(files) != 0 || len(rules) != 1 {
			t.Errorf("got the files %v and the rules %v", files, rules)
		}
	})
}

func TestAccessAddWithAnExistingFile(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startAccessSite(t)
		write := func(name, text string, mode os.FileMode) {
			path := filepath.Join(s.dir, name)
			testutil.OK(t, os.WriteFile(path, []byte(text), mode))
			testutil.OK(t, os.Chmod(path, mode))
		}
		const password = "8fGk2LmQ0pXw7Zr4TyUv9Bn3"
		write("empty.pw", "", 0o600)
		s.want("add shop DIR/empty.pw", 2, "the password file")
		write("shop.pw", password+"\n", 0o644)
		s.want("add shop DIR/shop.pw", 2, "can be read or changed by others")
		write("shop.pw", password+"\n", 0o600)
		s.want("add shop DIR/shop.pw", 0, "Added shop")

		write("other.pw", "other"+password+"\n", 0o600)
		s.want("add shop DIR/other.pw", 1, "already has another password")
		s.want("add shop DIR/lost.pw", 1, "there is no file DIR/lost.pw, and shop already has a password")
		hasOwnFiles := slices.Equal(s.files(), []string{"empty.pw", "other.pw", "shop.pw"})
		if !hasOwnFiles || !s.Policy().HasPassword("shop", password) {
			t.Errorf("the password has changed, or these are the wrong files: %v", s.files())
		}
	})
}

func TestConcurrentAccessAddsAgreeOnOneFile(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startAccessSite(t)
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() { s.want("add shop DIR/shop.pw", 0, "/3\n") })
		}
		all.Wait()
		s.wantLogin("shop", "shop.pw")
		if n := strings.Count(s.transcript.String(), "Added shop"); n != 1 || len(s.files()) != 1 {
			t.Errorf("%d commands have added the application, and left the files %v", n, s.files())
		}
	})
}

func TestAccessAddDeletesItsFileIfAnotherHostWins(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startAccessSite(t)
		s.BeforeCommit = func() error {
			s.BeforeCommit = nil
			s.want("add shop DIR/winner.pw", 0, "Added shop")
			return nil
		}
		s.want("add shop DIR/loser.pw", 1, "deleted DIR/loser.pw again")
		s.wantLogin("shop", "winner.pw")
		if len(s.files()) != 1 {
			t.Errorf("got the files %v", s.files())
		}
	})
}

func TestInterruptedAccessAddCanBeRepeated(t *testing.T) {
	for name, outcome := range map[string]error{"committed": nil, "not committed": wire.Disconnected} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			s := startAccessSite(t)
			s.interruptBeforeCommit("add shop DIR/shop.pw", outcome, "Repeat the command")
			password := s.password("shop.pw")
			s.want("add shop DIR/shop.pw", 0, "/3\n")
			if !s.Policy().HasPassword("shop", password) {
				t.Error("the name does not have the password of the first attempt")
			}
		})
	}
}

// interruptBeforeCommit runs a command, and interrupts it when the node is about to commit. The command must print
// text. The commit then fails with outcome, unless that is nil.
func (s *accessSite) interruptBeforeCommit(args string, outcome error, text string) {
	s.T.Helper()
	ctx, interrupt := context.WithCancel(s.T.Context())
	defer interrupt()
	exited := make(chan struct{})
	defer close(exited)
	s.BeforeCommit = func() error {
		if ctx.Err() != nil { // This commit belongs to a later command.
			return nil
		}
		interrupt()
		<-exited
		return outcome
	}
	if output, status := s.run(ctx, args); status != 1 || !strings.Contains(output, text) {
		s.T.Errorf("access %s: got status %d, want 1 and %q in the output:\n%s", args, status, text, output)
	}
}
