package dist

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// The tests in this file pass the settings of the containers in docs/deploy to -check. "make dist-check" and
// "make kube-check" run those containers, but need root.

func TestSettingsOfCompose(t *testing.T) {
	testutil.Large(t)
	s := newSettingsChecker(t)
	for _, c := range composeContainers(t, s.image) {
		s.check(c)
	}
}

func TestSettingsOfManifest(t *testing.T) {
	testutil.Large(t)
	s := newSettingsChecker(t)
	for _, c := range manifestContainers(t, s.image) {
		s.check(c)
	}
	s.check(&container{names: []string{"repair"}, command: repairPodCommand(t, s.image)})
}

// TestSettingsOfChartOptions checks a node with all options of the chart. To need no Helm, it adds the variables in the
// chart's template to those of the manifest, as if every condition were true.
func TestSettingsOfChartOptions(t *testing.T) {
	testutil.Large(t)
	s := newSettingsChecker(t)
	node := manifestContainers(t, s.image)[0]
	template, err := os.ReadFile(deploy + "chart/templates/nodes.yaml")
	testutil.OK(t, err)
	text := regexp.MustCompile(`\{\{.*?\}\}`).ReplaceAllString(string(template), "")
	for _, match := range regexp.MustCompile(`\{name: (DC_SERVER_\w+), value: (.*)\}`).FindAllStringSubmatch(text, -1) {
		node.env[match[1]] = strings.Trim(match[2], `"`)
	}
	if node.env["DC_SERVER_SEAL"] == "" {
		t.Fatal("found no variable of an option in the chart's template")
	}

	s.admin("seal-key", s.create("/seal/seal.key"))
	testutil.OK(t, os.WriteFile(s.create("/redis/password"), []byte("a-password-for-this-test\n"), 0o600))
	files := s.issue(certificate{role: "node", name: "redis-auth", hosts: node.names})
	testutil.CopyFile(t, files["/certs/cert.pem"], s.create("/redis-auth/tls.crt"))
	testutil.CopyFile(t, files["/certs/key.pem"], s.create("/redis-auth/tls.key"))
	s.check(node)
}

// A settingsChecker runs the commands of containers with -check on the host. Of its deployment, it uses only the
// programs, the CA and the image.
type settingsChecker struct {
	*deployment
	root string // root stands for the root directory of the containers.
}

func newSettingsChecker(t *testing.T) *settingsChecker {
	bin, err := testutil.Programs(t.TempDir(), "dc_server", "dc_client", "dc_admin")
	testutil.OK(t, err)
	f := &deployment{t: t, tools: bin, certs: filepath.Join(t.TempDir(), "ca"), image: readImage(t)}
	f.admin("certs", "init", f.certs)
	return &settingsChecker{deployment: f, root: testutil.ShortDir(t)}
}

// create creates the directory of a container's file, and returns the file's path on the host.
func (s *settingsChecker) create(file string) string {
	path := filepath.Join(s.root, file)
	testutil.OK(s.t, os.MkdirAll(filepath.Dir(path), 0o700))
	return path
}

var (
	// pathStart matches the first slash of each absolute path in a flag or a variable, and the character before it.
	pathStart = regexp.MustCompile(`(^|[=:,])/`)
	// namedServer matches a TLS address with a host name.
	namedServer = regexp.MustCompile(`TLS:[a-z][\w.-]*:\d+`)
)

// onHost returns settings with paths and servers that belong to this test. "dc_client -check" connects to its
// servers.
func (s *settingsChecker) onHost(settings []string) (changed []string) {
	for _, setting := range settings {
		setting = pathStart.ReplaceAllStringFunc(setting, func(start string) string {
			return strings.TrimSuffix(start, "/") + s.root + "/"
		})
		setting = namedServer.ReplaceAllStringFunc(setting, func(string) string {
			free, err := procs.FreeAddresses(1)
			testutil.OK(s.t, err)
			return "TLS:" + free[0]
		})
		changed = append(changed, setting)
	}
	return changed
}

// check fails the test if the program of c refuses its flags and variables.
func (s *settingsChecker) check(c *container) {
	s.t.Helper()
	if c.cert.name != "" {
		for inside, source := range s.issue(c.cert) {
			testutil.CopyFile(s.t, source, s.create(inside))
		}
	}
	program := filepath.Join(s.tools, filepath.Base(c.command[0]))
	daemons.CheckSettings(s.t, &procs.Process{Name: c.names[0], Env: s.onHost(s.image.environment(c)),
		Command: append([]string{program}, s.onHost(c.command[1:])...)})
}
