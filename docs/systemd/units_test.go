// Package systemd tests that the systemd units match the behavior of the programs.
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

	"github.com/distcache/distcache/internal/test/testutil"
)

// A service holds the settings of a systemd unit that control how its program is run and restarted.
type service struct {
	program string
	env     []string
	prevent []string // exit statuses that prevent a restart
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

// wouldRestart reports whether systemd, with Restart=on-failure, would restart a program that exited with err.
func (s service) wouldRestart(t *testing.T, err error) bool {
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

// TestUnits checks that the units restart without limit, and keep the supplementary groups that -sockgroup needs.
func TestUnits(t *testing.T) {
	for _, unit := range []string{"dc_server.service", "dc_client.service"} {
		text, err := os.ReadFile(unit)
		testutil.OK(t, err)
		if !bytes.Contains(text, []byte("\nStartLimitIntervalSec=0\n")) {
			t.Errorf("%s limits the number of restarts", unit)
		}
		if bytes.Contains(text, []byte("\nPrivateUsers=yes\n")) {
			t.Errorf("%s sets PrivateUsers, which hides the groups that -sockgroup needs", unit)
		}
	}
}

// TestRestartPolicy checks that systemd restarts a program killed by SIGABRT (from the watchdog or a Go runtime crash),
// but not a program that exits because of invalid settings or an unusable data directory.
func TestRestartPolicy(t *testing.T) {
	testutil.Large(t)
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
			if err := command("-nonsense").Run(); err == nil || s.wouldRestart(t, err) {
				t.Errorf("with wrong settings: %v; want a failure that systemd does not restart", err)
			}

			if s.program == "dc_server" {
				for what, err := range permanentFailures(t, command) {
					if err == nil || s.wouldRestart(t, err) {
						t.Errorf("%s: %v; want a failure that systemd does not restart", what, err)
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
			if err := cmd.Wait(); !s.wouldRestart(t, err) {
				t.Errorf("killed by the watchdog: %v; want a failure that systemd restarts", err)
			}
		})
	}
}

// permanentFailures runs dc_server in each state that needs an operator's action, and returns the exit errors by case.
func permanentFailures(t *testing.T, command func(...string) *exec.Cmd) map[string]error {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	args := []string{"-data", dir, "-listen", "FD:0:1"} // the only client is at EOF, so dc_server exits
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

// TestUserOfCertificates checks that the services run as a static user, which can own the private keys, and that
// daemons.md shows how to create that user and give it the certificates.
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

// settings returns all values of key in the given unit file, in order.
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

// TestChownIsAllowed checks that the units' system call filters allow chown, which -sockgroup and -tickets-owner need.
// The last filter that matches a system call takes effect.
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

// TestSealKeySurvivesRestart checks that dc_server can write to the directory that encryption.md recommends for the
// at-rest encryption key (-seal), and that stopping a service does not delete the directory.
func TestSealKeySurvivesRestart(t *testing.T) {
	guide, err := os.ReadFile("../encryption.md")
	testutil.OK(t, err)
	dir := regexp.MustCompile("`seal /run/(\\w+)/").FindSubmatch(guide)
	if dir == nil {
		t.Fatal("encryption.md names no place for the seal key")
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

// TestRequiredSettings checks the settings whose absence shows only under a running systemd.
func TestRequiredSettings(t *testing.T) {
	for _, c := range []struct{ unit, key, word, without string }{
		{"dc_server.service", "ExecReload", "-HUP", "systemctl reload fails"},
		{"dc_client.service", "ExecReload", "-HUP", "systemctl reload fails"},
		{"dc_server.service", "RestrictAddressFamilies", "AF_NETLINK", "the node cannot check its certificate's hosts"},
		{"dc_client.service", "Before", "nginx.service", "nginx can start before its ticket keys exist"},
		{"dc_client.service", "Before", "apache2.service", "httpd can start before its ticket keys exist"},
		{"dc_client.service", "Before", "haproxy.service", "HAProxy can start before its ticket keys exist"},
		{"dc_client.socket", "FlushPending", "yes", "clients hang while the proxy cannot start"},
	} {
		if !slices.Contains(strings.Fields(strings.Join(settings(t, c.unit, c.key), " ")), c.word) {
			t.Errorf("%s has no %s with %s, so %s", c.unit, c.key, c.word, c.without)
		}
	}
}

// TestInvalidSettingsCloseTheSocket runs the proxy's ExecStopPost command, and checks that it stops the socket only
// after the exit status that prevents a restart.
func TestInvalidSettingsCloseTheSocket(t *testing.T) {
	testutil.Large(t)
	line := strings.Join(settings(t, "dc_client.service", "ExecStopPost"), "")
	_, script, found := strings.Cut(strings.TrimSuffix(line, "'"), "/bin/sh -c '")
	if !found {
		t.Fatalf("ExecStopPost runs no shell command: %q", line)
	}
	script = `systemctl() { echo "$@"; }; ` + strings.ReplaceAll(script, "$$", "$")
	for _, status := range []string{"0", "1", "2", "KILL", ""} {
		cmd := exec.Command("/bin/sh", "-c", script)
		cmd.Env = []string{"EXIT_STATUS=" + status}
		out, err := cmd.Output()
		testutil.OK(t, err)
		stops := regexp.MustCompile(`^stop .*dc_client.socket\n$`).Match(out)
		if stops != slices.Contains(parse(t, "dc_client.service").prevent, status) {
			t.Errorf("after status %q, systemctl is called with %q", status, out)
		}
	}
}
