// Package dist tests the archives and packages that "make dist" builds, by installing and running them as users do.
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

	"github.com/distcache/distcache/internal/test/testutil"
)

// build runs "make dist" for the given version and architectures, and returns the output directory.
func build(t *testing.T, version string, archs ...string) string {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.Command("make", "-C", testutil.SourcePath("."), "dist", "VERSION="+version, "DIST="+dir,
		"ARCHS="+strings.Join(archs, " "))
	cmd.Env = append(os.Environ(), "SOURCE_DATE_EPOCH=1700000000")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("make dist: %v\n%s", err, out)
	}
	return dir
}

// enableEnv is the environment variable that enables the slow tests. "make dist-check" sets it.
const enableEnv = "DISTCACHE_DIST"

// TestPackage checks the life cycle of the Debian package: install, configure, start, upgrade, remove and purge.
func TestPackage(t *testing.T) {
	if os.Getenv(enableEnv) == "" {
		t.Skip("this test builds all programs: run \"make dist-check\"")
	}
	testutil.Needs(t, "dpkg", "dpkg-deb", "unshare", "nsenter", "setpriv")
	if os.Geteuid() != 0 {
		testutil.Missing(t, "installing packages requires root")
	}
	m := newMachine(t)
	m.copyIn(globOne(t, build(t, "1.2.3-rc1", runtime.GOARCH), "*.deb"), "/tmp/first.deb")
	// Build a newer package whose templates of the settings differ. Build an older package too, in which the settings
	// are conffiles, as they are up to version 0.4.0.
	m.expectOutput(`set -e; cd /tmp; dpkg-deb --raw-extract first.deb next; sed -i 's/~rc1$//' next/DEBIAN/control
		cp -a next old; sed -i 's/^Version: .*/Version: 0.4.0/' old/DEBIAN/control
		for file in dc_server.conf dc_client.conf; do
			echo '# new' >>next/usr/share/distcache/$file
			echo '# old' >old/etc/distcache/$file; echo /etc/distcache/$file >>old/DEBIAN/conffiles
		done
		dpkg-deb --root-owner-group -Znone --build next second.deb >/dev/null
		dpkg-deb --root-owner-group -Znone --build old old.deb >/dev/null`, "")

	// Disable man-db's automatic update, which would reindex all man pages at each installation.
	m.expectOutput("rm -f /var/lib/man-db/auto-update", "")
	// If the host is a minimal system, its dpkg is set to install no documentation.
	m.write("/etc/dpkg/dpkg.cfg.d/zz-docs", strings.NewReader("path-include=/usr/share/doc/distcache/*\n"))
	if said := m.install("/tmp/first.deb"); !strings.Contains(said, "no service is running yet") {
		t.Errorf("unexpected output from the installation: %s", said)
	}
	m.expectOutput("stat -c '%U:%G %a' /var/lib/distcache /var/log/distcache",
		"distcache:distcache 700\ndistcache:distcache 750")
	m.expectOutput("find /etc/systemd/system -name 'dc_*'", "")
	m.expectOutput("grep -h '^[a-z]' /etc/distcache/*.conf", "data /var/lib/distcache")
	// dpkg asks the operator about an edited conffile that has changed, so these must stay as they were released.
	m.expectOutput("dpkg-query -W -f '${Conffiles}' distcache",
		"/etc/logrotate.d/distcache 250c148c0f90c4eb47a6538aea8fe543\n"+
			" /etc/needrestart/conf.d/distcache.conf 43f333abdeb17e5f9a07ad336a0c88ec")
	if out, err := m.unitCommand("dc_server").CombinedOutput(); !strings.Contains(string(out), "-listen is required") {
		t.Errorf("dc_server without settings: got %s, %v, want an error about -listen", out, err)
	}

	m.run("sed", "-i", "s|^#listen .*|listen UNIX:/var/lib/distcache/s|; s|^#node .*|node n1|",
		"/etc/distcache/dc_server.conf")
	const session = "dc_test -connect UNIX:/var/lib/distcache/s -persistent -ops 50 >/dev/null && " +
		"dc_admin -connect UNIX:/var/lib/distcache/admin.sock check -ready"
	stop := m.start("dc_server")
	m.expectOutput(session, "")
	m.expectOutput("stat -c %U /var/lib/distcache/state.db", "distcache")

	// An upgrade must not disturb the running service or overwrite edited configuration files.
	m.checkAdvice(m.installWhileActive("/tmp/second.deb"))
	m.expectOutput("dpkg-query -W -f '${Version} ${Status}' distcache", "1.2.3 install ok installed")
	m.expectOutput("grep -l '# new' /etc/distcache/*.conf", "")
	m.expectOutput(session, "")
	stop()
	stop = m.start("dc_server")
	m.expectOutput(session, "")
	stop()

	m.run("dpkg", "--remove", "distcache")
	m.expectOutput("ls /usr/bin/dc_* 2>/dev/null", "")
	m.expectOutput("grep ^listen /etc/distcache/dc_server.conf", "listen UNIX:/var/lib/distcache/s")
	m.expectOutput("test -s /var/lib/distcache/state.db && echo there", "there")

	m.expectOutput("mkdir -p /run/dc_seal && echo secret >/run/dc_seal/seal.key", "")
	m.purge("removing this machine's sessions", "removing the seal key")

	// An upgrade from a release with conffiles asks nothing, and keeps the edited and the unedited file.
	m.install("/tmp/old.deb")
	m.expectOutput("echo node n1 >>/etc/distcache/dc_server.conf", "")
	m.install("/tmp/first.deb")
	m.install("/tmp/second.deb")
	m.expectOutput("cat /etc/distcache/*", "# old\n# old\nnode n1")
	m.purge("removing this machine's sessions")
}

// purge purges the package, and checks that dpkg prints all the messages and leaves nothing behind.
func (m *machine) purge(messages ...string) {
	m.t.Helper()
	said := m.run("dpkg", "--purge", "distcache")
	for _, message := range messages {
		if !strings.Contains(said, message) {
			m.t.Errorf("the purge did not say %q: %s", message, said)
		}
	}
	m.expectOutput("ls -d /etc/distcache /var/lib/distcache /var/log/distcache /etc/logrotate.d/distcache "+
		"/run/dc_seal 2>/dev/null", "")
	m.expectOutput("dpkg --audit", "")
}

// install installs a Debian package, with fsync disabled for speed, and returns dpkg's output. It fails the test if
// dpkg asks a question.
func (m *machine) install(deb string) string {
	m.t.Helper()
	return m.run("dpkg", "--force-unsafe-io", "--install", deb)
}

// installWhileActive is like install, but makes the package's scripts see a systemd whose services are all active.
func (m *machine) installWhileActive(deb string) string {
	m.t.Helper()
	m.write("/usr/sbin/systemctl", strings.NewReader("#!/bin/sh\n"))
	m.expectOutput("chmod +x /usr/sbin/systemctl && mkdir -p /run/systemd/system", "")
	defer m.expectOutput("rm -r /usr/sbin/systemctl /run/systemd/system", "")
	return m.install(deb)
}

// checkAdvice checks that the output of an upgrade warns about the rollback, and names the installed upgrade notes.
func (m *machine) checkAdvice(said string) {
	m.t.Helper()
	notes := regexp.MustCompile(`/usr/share/[\w/.-]*\w`).FindString(said)
	if notes == "" || !strings.Contains(said, "roll back") {
		m.t.Errorf("the upgrade does not mention both the upgrade notes and the rollback: %s", said)
		return
	}
	m.expectOutput("head -n 1 "+notes, "# Upgrade notes")
}

// globOne returns the file in dir that matches pattern. It fails the test unless exactly one file matches.
func globOne(t *testing.T, dir, pattern string) string {
	t.Helper()
	list, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(list) != 1 {
		t.Fatalf("%s: %q, %v", pattern, list, err)
	}
	return list[0]
}

// expectOutput runs a shell script on the machine and checks that it prints want.
func (m *machine) expectOutput(script, want string) {
	m.t.Helper()
	out, _ := m.command("sh", "-c", script).CombinedOutput()
	if got := strings.TrimSpace(string(out)); got != want {
		m.t.Errorf("%s: got\n%s\nwant\n%s", script, got, want)
	}
}

// unitCommand returns the ExecStart command of a systemd service, set up to run with the unit's user, group and state
// directory.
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

// start starts a service, waits until it is ready, and returns a function that stops it.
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
		m.t.Fatalf("%s did not become ready:\n%s", service, &said)
	}
	return func() {
		m.t.Helper()
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := <-ended; err != nil {
			m.t.Errorf("%s: %v", service, err)
		}
	}
}
