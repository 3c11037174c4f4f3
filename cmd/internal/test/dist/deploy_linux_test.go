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

	"go.yaml.in/yaml/v3"

	"github.com/distcache/distcache/internal/test/testutil"
)

var deploy = testutil.SourcePath("docs/deploy") + "/"

// A deployment simulates the containers that docs/deploy describes. Each container has its own file system and IP
// address, and can resolve the others by name.
type deployment struct {
	t     *testing.T
	tools string // the directory of the binaries
	certs string // the CA directory created by "dc_admin certs"
	image struct {
		entrypoint []string
		env        map[string]string
	}
	all  []*container
	next int // the last octet of the most recently assigned IP address
}

// A container is one simulated container of a deployment.
type container struct {
	*machine
	names   []string
	command []string
	env     map[string]string
	address string
	process *exec.Cmd
	log     *testutil.Buffer
}

// newDeployment builds the programs and reads the entry point and environment from the Containerfile.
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
	f := &deployment{t: t, tools: t.TempDir(), certs: filepath.Join(t.TempDir(), "ca")}
	cmd := exec.Command("go", "build", "-trimpath", "-o", f.tools, testutil.SourcePath("cmd/dc_..."))
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	f.admin("certs", "init", f.certs)

	text, err := os.ReadFile(deploy + "Containerfile")
	testutil.OK(t, err)
	f.image.env = map[string]string{}
	for line := range strings.Lines(string(text)) {
		word, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch word {
		case "ENTRYPOINT":
			testutil.OK(t, json.Unmarshal([]byte(rest), &f.image.entrypoint))
		case "ENV":
			for _, setting := range strings.Fields(rest) {
				name, val, _ := strings.Cut(setting, "=")
				f.image.env[name] = val
			}
		}
	}
	return f
}

func (f *deployment) admin(args ...string) {
	f.t.Helper()
	if out, err := exec.Command(filepath.Join(f.tools, "dc_admin"), args...).CombinedOutput(); err != nil {
		f.t.Fatalf("dc_admin %q: %v\n%s", args, err, out)
	}
}

// add creates the file system and network of container c. The first container hosts the bridge that connects all
// containers.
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

// certify issues a certificate and installs it in the directory dir of container c.
func (f *deployment) certify(c *container, dir, role, name string, hosts ...string) {
	f.t.Helper()
	f.admin(append([]string{"certs", "new", f.certs, role, name}, hosts...)...)
	c.run("mkdir", "-p", dir)
	for _, file := range []string{"cert.pem", "key.pem", "ca.pem"} {
		c.copyIn(filepath.Join(f.certs, name, file), dir+"/"+file)
	}
	// Kubernetes mounts secrets as owned by root and readable by the pod's group.
	c.run("chown", "-R", "root:65532", dir)
	c.run("chmod", "440", dir+"/key.pem")
}

// commandIn returns a command that runs in container c as the image's user.
func (f *deployment) commandIn(c *container, args ...string) *exec.Cmd {
	cmd := c.machine.command(append([]string{"setpriv", "--reuid", "65532", "--regid", "65532", "--clear-groups"},
		args...)...)
	env, variable := maps.Clone(f.image.env), regexp.MustCompile(`\$\((\w+)\)`)
	maps.Copy(env, c.env)
	cmd.Env = []string{"PATH=/usr/bin"}
	for name, val := range env {
		// Expand $(NAME) references as Kubernetes does.
		val = variable.ReplaceAllStringFunc(val, func(v string) string { return env[v[2:len(v)-1]] })
		cmd.Env = append(cmd.Env, name+"="+val)
	}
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

func TestCompose(t *testing.T) {
	var file struct {
		Services map[string]struct {
			Entrypoint, Command, Volumes []string
			Environment                  map[string]string
		}
	}
	read(t, "compose.yaml", &file)
	f := newDeployment(t)
	// checkRollingRestart expects the proxy to be the last container. Sorting the services by name achieves that.
	for _, name := range slices.Sorted(maps.Keys(file.Services)) {
		s := file.Services[name]
		if s.Entrypoint == nil {
			s.Entrypoint = f.image.entrypoint
		}
		c := &container{names: []string{name}, command: slices.Concat(s.Entrypoint, s.Command), env: s.Environment}
		f.add(c)
		role := "node"
		if name == "proxy" {
			role = "client"
		}
		f.certify(c, "/certs", role, name, name)
	}
	f.checkRollingRestart()
	f.checkRepair("docker compose run --rm --entrypoint dc_admin cache2", nil)
}

func TestStatefulSet(t *testing.T) {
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
	f := newDeployment(t)
	domain := set.Spec.ServiceName
	for i := range set.Spec.Replicas {
		pod := fmt.Sprint(set.Metadata.Name, "-", i)
		c := &container{names: []string{pod + "." + domain, domain}, command: f.image.entrypoint,
			env: map[string]string{}}
		for _, v := range set.Spec.Template.Spec.Containers[0].Env {
			if v.ValueFrom.FieldRef.FieldPath == "metadata.name" {
				v.Value = pod
			}
			if key := v.ValueFrom.ConfigMapKeyRef.Key; key != "" {
				v.Value = configMap.Data[key]
			}
			c.env[v.Name] = v.Value
		}
		f.add(c)
		f.certify(c, "/certs", "node", pod, pod+"."+domain, domain)
		for _, file := range []string{"cert.pem", "key.pem"} { // The Secret's keys start with the pod's name.
			c.run("mv", "/certs/"+file, "/certs/"+pod+"-"+file)
		}
	}
	web := &container{names: []string{"web"}, env: map[string]string{"DC_ADMIN_CONNECT": "UNIX:/run/distcache/admin"},
		command: []string{"dc_client", "-listen", "UNIX:/run/distcache/scache", "-admin", "UNIX:/run/distcache/admin",
			"-certs", "/certs", "-server", "TLS:" + domain + ":9001", "-mintimeout", "300000"}}
	f.add(web)
	f.certify(web, "/certs", "client", "web")
	f.checkRollingRestart()

	var repair struct {
		Spec struct{ Containers []struct{ Args []string } }
	}
	read(t, "kubernetes-repair.yaml", &repair)
	idle := slices.Concat(f.image.entrypoint, repair.Spec.Containers[0].Args)
	f.checkRepair("kubectl exec distcache-repair -- dc_admin", idle)
}
