// Package dist holds what "make dist" makes against what its users do with it.
package dist

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// build makes a version for these architectures, and returns its directory.
func build(t *testing.T, version string, archs ...string) string {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.Command("./build.sh")
	cmd.Env = append(os.Environ(), "GO=go", "VERSION="+version, "DIST="+dir, "ARCHS="+strings.Join(archs, " "),
		"SOURCE_DATE_EPOCH=1700000000")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build.sh: %v\n%s", err, out)
	}
	return dir
}

// needs skips the test where a program is missing.
func needs(t *testing.T, programs ...string) {
	t.Helper()
	for _, p := range programs {
		if _, err := exec.LookPath(p); err != nil {
			t.Skipf("%s is not installed", p)
		}
	}
}

// asked is set by "make dist-check", for tests that take minutes.
const enableEnv = "DISTCACHE_DIST"

// The Debian package as its users meet it: installed, configured, started, upgraded, removed, purged.
func TestPackage(t *testing.T) {
	if os.Getenv(enableEnv) == "" {
		t.Skip("it builds all tools: \"make dist-check\" runs it")
	}
	needs(t, "dpkg", "dpkg-deb", "unshare", "nsenter", "setpriv")
	if os.Geteuid() != 0 {
		t.Skip("only root can install packages")
	}
	m := newMachine(t)
	m.copyIn(globOne(t, build(t, "1.2.3-rc1", runtime.GOARCH), "*.deb"), "/tmp/first.deb")
	// The next version has other settings too.
	m.expectOutput(`set -e; cd /tmp; dpkg-deb --raw-extract first.deb next; sed -i 's/~rc1$//' next/DEBIAN/control
		echo '# new' >>next/etc/distcache/dc_server.conf; echo '# new' >>next/etc/distcache/dc_client.conf
		dpkg-deb --root-owner-group -Znone --build next second.deb >/dev/null`, "")

	m.expectOutput("rm -f /var/lib/man-db/auto-update", "") // else an index of all manual pages is made each time
	if said := m.install("/tmp/first.deb"); !strings.Contains(said, "nothing runs yet") {
		t.Errorf("after the installation it said %s", said)
	}
	m.expectOutput("stat -c '%U:%G %a' /var/lib/distcache /var/log/distcache",
		"distcache:distcache 700\ndistcache:distcache 750")
	m.expectOutput("find /etc/systemd/system -name 'dc_*'", "")
	m.expectOutput("grep -hv '^#' /etc/distcache/*.conf | sort -u", "data /var/lib/distcache")
	m.expectOutput("dpkg-query -W -f '${Conffiles}' distcache | awk '{ print $1 }' | xargs",
		"/etc/distcache/dc_client.conf /etc/distcache/dc_server.conf /etc/logrotate.d/distcache")
	if out, err := m.unitCommand("dc_server").CombinedOutput(); !strings.Contains(string(out), "-listen is needed") {
		t.Errorf("without settings it says %s, %v", out, err)
	}

	m.run("sed", "-i", "s|^#listen .*|listen UNIX:/var/lib/distcache/s|; s|^#node .*|node n1|",
		"/etc/distcache/dc_server.conf")
	const session = "dc_test -connect UNIX:/var/lib/distcache/s -persistent -ops 50 >/dev/null && " +
		"dc_admin -connect UNIX:/var/lib/distcache/admin.sock check -ready"
	stop := m.start("dc_server")
	m.expectOutput(session, "")
	m.expectOutput("stat -c %U /var/lib/distcache/state.db", "distcache")

	// An upgrade leaves what runs alone, and settings that were changed.
	m.install("/tmp/second.deb")
	m.expectOutput("dpkg-query -W -f '${Version} ${Status}' distcache", "1.2.3 install ok installed")
	m.expectOutput("grep -l '# new' /etc/distcache/*.conf", "/etc/distcache/dc_client.conf")
	m.expectOutput(session, "")
	stop()
	stop = m.start("dc_server")
	m.expectOutput(session, "")
	stop()

	m.run("dpkg", "--remove", "distcache")
	m.expectOutput("ls /usr/bin/dc_* 2>/dev/null", "")
	m.expectOutput("grep ^listen /etc/distcache/dc_server.conf", "listen UNIX:/var/lib/distcache/s")
	m.expectOutput("test -s /var/lib/distcache/state.db && echo there", "there")

	if said := m.run("dpkg", "--purge", "distcache"); !strings.Contains(said, "removing this machine's sessions") {
		t.Errorf("at the purge it said %s", said)
	}
	m.expectOutput("ls -d /etc/distcache /var/lib/distcache /var/log/distcache /etc/logrotate.d/distcache 2>/dev/null", "")
	m.expectOutput("dpkg --audit", "")
}

// install installs a package, without waiting for a disk, and returns what is printed.
func (m *machine) install(deb string) string {
	m.t.Helper()
	return m.run("dpkg", "--force-unsafe-io", "--force-confold", "--install", deb)
}

// one is the only file that matches.
func globOne(t *testing.T, dir, pattern string) string {
	t.Helper()
	list, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(list) != 1 {
		t.Fatalf("%s: %q, %v", pattern, list, err)
	}
	return list[0]
}

// want has a shell on the machine print something.
func (m *machine) expectOutput(script, want string) {
	m.t.Helper()
	out, _ := m.command("sh", "-c", script).CombinedOutput()
	if got := strings.TrimSpace(string(out)); got != want {
		m.t.Errorf("%s: got\n%s\nwant\n%s", script, got, want)
	}
}

// unit is the command that a service's unit has, run as systemd would run it: by its user, with its directory.
func (m *machine) unitCommand(service string) *exec.Cmd {
	m.t.Helper()
	at := "/usr/lib/systemd/system/" + service + ".service"
	text := m.run("cat", at)
	last := func(key string) string {
		all := regexp.MustCompile(`(?m)^`+key+`=(.*)$`).FindAllStringSubmatch(text, -1)
		if len(all) == 0 {
			m.t.Fatalf("%s has no %s", at, key)
		}
		return all[len(all)-1][1]
	}
	cmd := m.command(append([]string{"setpriv", "--reuid", last("User"), "--regid", last("Group"), "--init-groups",
		"--no-new-privs"}, strings.Fields(last("ExecStart"))...)...)
	cmd.Env = append(cmd.Env, "STATE_DIRECTORY=/var/lib/"+last("StateDirectory"))
	return cmd
}

// start starts a service, and returns what stops it.
func (m *machine) start(service string) (stop func()) {
	m.t.Helper()
	cmd := m.unitCommand(service)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	r, w := io.Pipe()
	cmd.Stderr = w
	testutil.OK(m.t, cmd.Start())
	ctx, cancel := context.WithTimeout(m.t.Context(), testutil.Timeout)
	context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })
	ended := make(chan error, 1)
	go func() {
		ended <- cmd.Wait()
		w.Close()
	}()
	m.t.Cleanup(cancel)
	var said strings.Builder
	lines := bufio.NewScanner(r)
	for lines.Scan() && !strings.Contains(lines.Text(), "msg=ready") {
		said.WriteString(lines.Text() + "\n")
	}
	go io.Copy(io.Discard, r)
	if ctx.Err() != nil || len(ended) > 0 {
		m.t.Fatalf("%s does not become ready:\n%s", service, &said)
	}
	return func() {
		m.t.Helper()
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := <-ended; err != nil {
			m.t.Errorf("%s: %v", service, err)
		}
	}
}
