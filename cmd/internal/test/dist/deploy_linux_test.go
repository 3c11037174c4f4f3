package dist

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/distcache/distcache/internal/test/testutil"
)

var deploy = testutil.SourcePath("docs/deploy") + "/"

// A deployment simulates the containers that docs/deploy describes. Each container has its own file system and IP
// address, and can resolve the others by name.
type deployment struct {
	t     *testing.T
	tools string // the directory of the binaries
	certs string // the CA directory created by "dc_admin certs"
	image image
	all   []*container
	next  int // the last octet of the most recently assigned IP address
}

// An image holds the entry point and the environment of the Containerfile.
type image struct {
	entrypoint []string
	env        map[string]string
}

// A certificate describes the certificate that a container has in /certs.
type certificate struct {
	role, name string
	hosts      []string
	prefix     string // prefix starts the file names of the certificate and its key.
}

// A container is one simulated container of a deployment.
type container struct {
	*machine
	names   []string
	command []string
	env     map[string]string
	cert    certificate
	address string
	process *exec.Cmd
	log     *testutil.Buffer
}

// newDeployment builds the programs and creates a CA.
func newDeployment(t *testing.T) *deployment {
	t.Helper()
	if os.Getenv(enableEnv) == "" {
		t.Skip("this test builds all programs: run \"make dist-check\"")
	}
	testutil.Needs(t, "unshare", "nsenter", "setpriv", "ip")
	if os.Geteuid() != 0 {
		testutil.Missing(t, "creating networks requires root")
	}
	newMachine(t) // ends the test if namespaces are unavailable
	f := &deployment{t: t, tools: t.TempDir(), certs: filepath.Join(t.TempDir(), "ca"), image: readImage(t)}
	cmd := exec.Command("go", "build", "-trimpath", "-o", f.tools, testutil.SourcePath("cmd/dc_..."))
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	f.admin("certs", "init", f.certs)
	return f
}

func readImage(t *testing.T) image {
	t.Helper()
	text, err := os.ReadFile(deploy + "Containerfile")
	testutil.OK(t, err)
	im := image{env: map[string]string{}}
	for line := range strings.Lines(string(text)) {
		word, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch word {
		case "ENTRYPOINT":
			testutil.OK(t, json.Unmarshal([]byte(rest), &im.entrypoint))
		case "ENV":
			for setting := range strings.FieldsSeq(rest) {
				name, val, _ := strings.Cut(setting, "=")
				im.env[name] = val
			}
		}
	}
	return im
}

// environment returns the variables of container c, in the form NAME=VALUE.
func (im image) environment(c *container) (list []string) {
	env, variable := maps.Clone(im.env), regexp.MustCompile(`\$\((\w+)\)`)
	maps.Copy(env, c.env)
	for name, val := range env {
		// Expand $(NAME) references as Kubernetes does.
		val = variable.ReplaceAllStringFunc(val, func(v string) string { return env[v[2:len(v)-1]] })
		list = append(list, name+"="+val)
	}
	return list
}

func (f *deployment) admin(args ...string) {
	f.t.Helper()
	if out, err := exec.Command(filepath.Join(f.tools, "dc_admin"), args...).CombinedOutput(); err != nil {
		f.t.Fatalf("dc_admin %q: %v\n%s", args, err, out)
	}
}

// add creates the file system, the network and the certificate of container c. The first container hosts the bridge
// that connects all containers.
func (f *deployment) add(c *container) {
	f.t.Helper()
	c.machine = newMachine(f.t)
	tools, err := os.ReadDir(f.tools)
	testutil.OK(f.t, err)
	for _, tool := range tools {
		c.copyIn(filepath.Join(f.tools, tool.Name()), "/usr/bin/"+tool.Name())
		c.run("chmod", "755", "/usr/bin/"+tool.Name())
	}
	c.run("install", "-d", "-o", "65532", "/var/lib/distcache", "/run/distcache")
	c.run("ip", "link", "set", "lo", "up")
	if len(f.all) == 0 {
		c.run("ip", "link", "add", "eth0", "type", "bridge")
	} else {
		port := fmt.Sprint("port", len(f.all))
		f.all[0].run("ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", c.pid)
		f.all[0].run("ip", "link", "set", port, "master", "eth0", "up")
	}
	c.run("ip", "link", "set", "eth0", "up")
	f.all = append(f.all, c)
	f.assignAddress(c)
	f.certify(c)
}

// assignAddress gives c a new IP address and updates /etc/hosts in every container.
func (f *deployment) assignAddress(c *container) {
	f.t.Helper()
	f.next++
	c.address = fmt.Sprint("10.77.0.", f.next)
	c.run("ip", "address", "flush", "dev", "eth0")
	c.run("ip", "address", "add", c.address+"/24", "dev", "eth0")
	hosts := "127.0.0.1 localhost\n"
	for _, other := range f.all {
		hosts += other.address + " " + strings.Join(other.names, " ") + "\n"
	}
	for _, other := range f.all {
		other.write("/etc/hosts", strings.NewReader(hosts))
	}
}

// issue issues cert. It returns a map from the path of each file in the container to its path on the host.
func (f *deployment) issue(cert certificate) map[string]string {
	f.t.Helper()
	f.admin(append([]string{"certs", "new", f.certs, cert.role, cert.name}, cert.hosts...)...)
	dir := filepath.Join(f.certs, cert.name)
	return map[string]string{
		"/certs/ca.pem":                      filepath.Join(dir, "ca.pem"),
		"/certs/" + cert.prefix + "cert.pem": filepath.Join(dir, "cert.pem"),
		"/certs/" + cert.prefix + "key.pem":  filepath.Join(dir, "key.pem"),
	}
}

// certify issues the certificate of container c, and installs it there.
func (f *deployment) certify(c *container) {
	f.t.Helper()
	c.run("mkdir", "-p", "/certs")
	for inside, source := range f.issue(c.cert) {
		c.copyIn(source, inside)
	}
	// Kubernetes mounts secrets as owned by root and readable by the pod's group.
	c.run("chown", "-R", "root:65532", "/certs")
	c.run("chmod", "440", "/certs/"+c.cert.prefix+"key.pem")
}

// commandIn returns a command that runs in container c as the image's user.
func (f *deployment) commandIn(c *container, args ...string) *exec.Cmd {
	cmd := c.machine.command(append([]string{"setpriv", "--reuid", "65532", "--regid", "65532", "--clear-groups"},
		args...)...)
	cmd.Env = append([]string{"PATH=/usr/bin"}, f.image.environment(c)...)
	return cmd
}

func (f *deployment) start(c *container) {
	f.t.Helper()
	c.process, c.log = f.commandIn(c, c.command...), new(testutil.Buffer)
	c.process.Stderr = c.log
	c.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	testutil.OK(f.t, c.process.Start())
	process := c.process
	f.t.Cleanup(func() {
		_ = process.Process.Kill()
		_ = process.Wait()
		if f.t.Failed() {
			f.t.Logf("%s:\n%s", c.names[0], c.log)
		}
	})
}

// restart stops container c and starts it again at a new IP address.
func (f *deployment) restart(c *container) {
	f.t.Helper()
	f.stop(c)
	f.assignAddress(c)
	f.start(c)
}

// waitForSuccess retries a command in container c until it succeeds.
func (f *deployment) waitForSuccess(c *container, args ...string) {
	f.t.Helper()
	testutil.Until(f.t, func() error {
		out, err := f.commandIn(c, args...).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%s: %q: %w: %s", c.names[0], args, err, out)
		}
		return nil
	})
}

// checkRollingRestart starts all containers and then restarts each node at a new address, checking the cluster's health
// after each step. The last container must be the proxy.
func (f *deployment) checkRollingRestart() {
	f.t.Helper()
	for _, c := range f.all {
		f.start(c)
	}
	nodes, proxy := f.all[:len(f.all)-1], f.all[len(f.all)-1]
	check := func() {
		f.t.Helper()
		for _, c := range f.all {
			f.waitForSuccess(c, "dc_admin", "check", "-ready")
		}
		for _, c := range nodes {
			f.waitForSuccess(c, "dc_admin", "check")
			f.waitForSuccess(proxy, "dc_admin", "check", "-ready", "-connect", "IP:"+c.address+":9100")
			f.waitForSuccess(proxy, "bash", "-c", "</dev/tcp/"+c.address+"/6379")
		}
		f.waitForSuccess(proxy, "dc_test", "-connect", "UNIX:/run/distcache/scache", "-ops", "100",
			"-mintimeout", "300000")
	}
	check()
	for _, c := range nodes {
		f.restart(c)
		check()
	}
}

func read(t *testing.T, file string, documents ...any) {
	t.Helper()
	r, err := os.Open(deploy + file)
	testutil.OK(t, err)
	defer r.Close()
	d := yaml.NewDecoder(r)
	for _, into := range documents {
		if err := d.Decode(into); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
	}
}

// composeContainers returns the containers of compose.yaml. The last one is the proxy.
func composeContainers(t *testing.T, im image) (all []*container) {
	var file struct {
		Services map[string]struct {
			Entrypoint, Command, Volumes []string
			Environment                  map[string]string
		}
	}
	read(t, "compose.yaml", &file)
	for _, name := range slices.Sorted(maps.Keys(file.Services)) {
		s := file.Services[name]
		if s.Entrypoint == nil {
			s.Entrypoint = im.entrypoint
		}
		cert := certificate{role: "node", name: name, hosts: []string{name}}
		if name == "proxy" {
			cert.role = "client"
		}
		all = append(all, &container{names: []string{name}, command: slices.Concat(s.Entrypoint, s.Command),
			env: s.Environment, cert: cert})
	}
	return all
}

func TestCompose(t *testing.T) {
	f := newDeployment(t)
	for _, c := range composeContainers(t, f.image) {
		f.add(c)
	}
	f.checkRollingRestart()
	f.checkRepair("docker compose run --rm --entrypoint dc_admin cache2", nil)
}

// manifestContainers returns the containers of the nodes in kubernetes.yaml, followed by a web server's sidecar.
func manifestContainers(t *testing.T, im image) (all []*container) {
	type env struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef struct {
				FieldPath string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
			ConfigMapKeyRef struct{ Key string } `yaml:"configMapKeyRef"`
		} `yaml:"valueFrom"`
	}
	var service, budget any
	var configMap struct{ Data map[string]string }
	var set struct {
		Metadata struct{ Name string }
		Spec     struct {
			ServiceName string `yaml:"serviceName"`
			Replicas    int
			Template    struct {
				Spec struct{ Containers []struct{ Env []env } }
			}
		}
	}
	read(t, "kubernetes.yaml", &budget, &configMap, &service, &set)
	domain := set.Spec.ServiceName
	for i := range set.Spec.Replicas {
		pod := fmt.Sprint(set.Metadata.Name, "-", i)
		c := &container{names: []string{pod + "." + domain, domain}, command: im.entrypoint, env: map[string]string{}}
		// The Secret's keys start with the pod's name.
		c.cert = certificate{role: "node", name: pod, hosts: c.names, prefix: pod + "-"}
		for _, v := range set.Spec.Template.Spec.Containers[0].Env {
			if v.ValueFrom.FieldRef.FieldPath == "metadata.name" {
				v.Value = pod
			}
			if key := v.ValueFrom.ConfigMapKeyRef.Key; key != "" {
				v.Value = configMap.Data[key]
			}
			c.env[v.Name] = v.Value
		}
		all = append(all, c)
	}
	web := &container{names: []string{"web"}, env: map[string]string{"DC_ADMIN_CONNECT": "UNIX:/run/distcache/admin"},
		command: []string{"dc_client", "-listen", "UNIX:/run/distcache/scache", "-admin", "UNIX:/run/distcache/admin",
			"-certs", "/certs", "-server", "TLS:" + domain + ":9001", "-mintimeout", "300000"},
		cert: certificate{role: "client", name: "web"}}
	return append(all, web)
}

// repairPodCommand returns the command of the container in kubernetes-repair.yaml.
func repairPodCommand(t *testing.T, im image) []string {
	var repair struct {
		Spec struct{ Containers []struct{ Args []string } }
	}
	read(t, "kubernetes-repair.yaml", &repair)
	return slices.Concat(im.entrypoint, repair.Spec.Containers[0].Args)
}

func TestStatefulSet(t *testing.T) {
	f := newDeployment(t)
	for _, c := range manifestContainers(t, f.image) {
		f.add(c)
	}
	f.checkRollingRestart()
	f.checkRepair("kubectl exec distcache-repair -- dc_admin", repairPodCommand(t, f.image))
}
