// Package systemd holds the units against what the programs do.
package systemd

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// A service is what a unit says of how its program is run, and when it is not started again.
type service struct {
	program string
	env     []string
	prevent []string // exit statuses
}

func parse(t *testing.T, unit string) (s service) {
	t.Helper()
	text, err := os.ReadFile(unit)
	testutil.OK(t, err)
	for line := range strings.Lines(string(text)) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), "="); key {
		case "ExecStart":
			s.program = filepath.Base(strings.Fields(value)[0])
		case "Environment":
			s.env = append(s.env, value)
		case "RestartPreventExitStatus":
			s.prevent = strings.Fields(value)
		}
	}
	if s.program == "" {
		t.Fatalf("%s starts nothing", unit)
	}
	return s
}

// startedAgain tells whether systemd would start the program again (Restart=on-failure).
func (s service) startedAgain(t *testing.T, err error) bool {
	t.Helper()
	var exit *exec.ExitError
	if err == nil {
		return false
	}
	if !errors.As(err, &exit) {
		t.Fatal(err)
	}
	for _, status := range s.prevent {
		if exit.Exited() && strconv.Itoa(exit.ExitCode()) == status {
			return false
		}
	}
	return true
}

// No number of starts is the last, and the user's other groups are there, to which a socket may be given.
func TestUnits(t *testing.T) {
	for _, unit := range []string{"dc_server.service", "dc_client.service"} {
		text, err := os.ReadFile(unit)
		testutil.OK(t, err)
		if !bytes.Contains(text, []byte("\nStartLimitIntervalSec=0\n")) {
			t.Errorf("%s is given up after some starts", unit)
		}
		if bytes.Contains(text, []byte("\nPrivateUsers=yes\n")) {
			t.Errorf("%s has no groups but one: -sockgroup can't name another", unit)
		}
	}
}

// What systemd's watchdog ends (with SIGABRT, as a crash of Go's runtime does) is started again, and what has wrong
// settings is not.
func TestStartedAgain(t *testing.T) {
	bin, err := testutil.Programs(t.TempDir(), "dc_server", "dc_client")
	testutil.OK(t, err)
	for unit, args := range map[string][]string{
		"dc_server.service": {"-memory"},
		"dc_client.service": {"-server", "UNIX:/nonexistent/socket"},
	} {
		t.Run(unit, func(t *testing.T) {
			s := parse(t, unit)
			command := func(args ...string) *exec.Cmd {
				cmd := exec.CommandContext(t.Context(), filepath.Join(bin, s.program), args...)
				cmd.Env = append(os.Environ(), s.env...)
				return cmd
			}
			if err := command("-nonsense").Run(); err == nil || s.startedAgain(t, err) {
				t.Errorf("with wrong settings: %v, and systemd tries again", err)
			}

			if s.program == "dc_server" {
				for what, err := range endings(t, command) {
					if err == nil || s.startedAgain(t, err) {
						t.Errorf("%s: %v, and systemd tries again", what, err)
					}
				}
			}

			cmd := command(append(args, "-listen", "UNIX:"+filepath.Join(t.TempDir(), "s"))...)
			log, err := cmd.StderrPipe()
			testutil.OK(t, err)
			testutil.OK(t, cmd.Start())
			lines := bufio.NewScanner(log)
			for lines.Scan() && !strings.Contains(lines.Text(), "msg=started") {
			}
			if err := cmd.Process.Signal(syscall.SIGABRT); err != nil {
				t.Error(err)
			}
			for lines.Scan() {
			}
			if err := cmd.Wait(); !s.startedAgain(t, err) {
				t.Errorf("ended by the watchdog: %v, and systemd does not start it again", err)
			}
		})
	}
}

// endings are how a node ends that somebody has to see to before it can be started again.
func endings(t *testing.T, command func(...string) *exec.Cmd) map[string]error {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	args := []string{"-data", dir, "-listen", "FD:0:1"} // whose one client has gone: it ends by itself
	if out, err := command(append(args, "-node", "n1")...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	ends := map[string]error{"another node's directory": command(append(args, "-node", "n2")...).Run()}
	identity := filepath.Join(dir, "node.json")
	text, err := os.ReadFile(identity)
	testutil.OK(t, err)
	for _, phase := range []string{"removed", "left"} {
		changed := strings.Replace(string(text), `"member"`, `"`+phase+`"`, 1)
		if changed == string(text) {
			t.Fatalf("no member: %s", text)
		}
		testutil.OK(t, os.WriteFile(identity, []byte(changed), 0o600))
		ends[phase] = command(append(args, "-node", "n1")...).Run()
	}
	return ends
}

// The services run as a user that exists before they start: certificates with a private key can be its own. The guide
// says how that user is made, and is given the certificates.
func TestUserOfCertificates(t *testing.T) {
	guide, err := os.ReadFile("../daemons.md")
	testutil.OK(t, err)
	for _, unit := range []string{"dc_server.service", "dc_client.service"} {
		text, err := os.ReadFile(unit)
		testutil.OK(t, err)
		user := regexp.MustCompile(`(?m)^User=(\w+)$`).FindSubmatch(text)
		if user == nil || bytes.Contains(text, []byte("DynamicUser=yes")) {
			t.Errorf("%s has no user of its own", unit)
			continue
		}
		for _, command := range []string{`(?m)^    useradd .* %s$`, `(?m)^    chown -R %s /etc/distcache/certs$`} {
			if !regexp.MustCompile(fmt.Sprintf(command, user[1])).Match(guide) {
				t.Errorf("%s: daemons.md has no %s", unit, command)
			}
		}
	}
}

// settings returns the values of a key in a unit, in order.
func settings(t *testing.T, unit, key string) (values []string) {
	t.Helper()
	text, err := os.ReadFile(unit)
	testutil.OK(t, err)
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), key+"="); ok {
			values = append(values, value)
		}
	}
	return values
}

// -sockgroup and -tickets-owner call chown. The last filter that covers a system call decides.
func TestChownIsAllowed(t *testing.T) {
	for _, unit := range []string{"dc_server.service", "dc_client.service"} {
		allowed := false
		for _, filter := range settings(t, unit, "SystemCallFilter") {
			if regexp.MustCompile(`@(system-service|privileged|chown)\b`).MatchString(filter) {
				allowed = !strings.HasPrefix(filter, "~")
			}
		}
		if !allowed {
			t.Errorf("%s forbids chown", unit)
		}
	}
}

// The node can write the directory that the guide names for the seal key, and stopping a service does not delete it.
func TestSealKeySurvivesRestart(t *testing.T) {
	guide, err := os.ReadFile("../security.md")
	testutil.OK(t, err)
	dir := regexp.MustCompile("`seal /run/(\\w+)/").FindSubmatch(guide)
	if dir == nil {
		t.Fatal("security.md names no place for the seal key")
	}
	made := strings.Fields(strings.Join(settings(t, "dc_server.service", "RuntimeDirectory"), " "))
	if !slices.Contains(made, string(dir[1])) ||
		!slices.Contains(settings(t, "dc_server.service", "RuntimeDirectoryPreserve"), "yes") {
		t.Errorf("dc_server.service does not keep /run/%s", dir[1])
	}
	for _, unit := range []string{"dc_server.service", "dc_client.service"} {
		if slices.Contains(settings(t, unit, "RemoveIPC"), "yes") {
			t.Errorf("%s deletes the user's files in /dev/shm", unit)
		}
	}
}
