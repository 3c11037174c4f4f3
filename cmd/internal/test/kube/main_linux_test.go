package kube

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

const (
	// enableEnv enables the test. Its value is "all", or a comma-separated list of scenarios.
	enableEnv = "DISTCACHE_KUBE"
	// dirEnv is set inside the namespaces. It names the test's directory, in which bin has the distcache programs.
	dirEnv = "DISTCACHE_KUBE_DIR"

	apiServer = "https://127.0.0.1:6443"
	hostIP    = "10.77.0.1" // the test's own address in the pod network

	// stepTimeout limits each wait for the cluster.
	stepTimeout  = 5 * time.Minute
	pollInterval = 250 * time.Millisecond
)

var scenarios = []struct {
	name string
	run  func(*cluster)
}{
	{"install", install}, {"rollout", rollout}, {"restart", restart}, {"scale", scale}, {"repair", repair},
	{"options", options}, {"loss", totalLoss}, {"ca", replaceCA}, {"manifest", manifest}, {"subchart", subchart},
}

func TestMain(m *testing.M) {
	if os.Getenv(enableEnv) == "" || os.Getenv(dirEnv) != "" || checkMachine() != nil {
		os.Exit(m.Run())
	}
	if err := runInNamespaces(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// checkMachine returns an error that says what this machine lacks for the test.
func checkMachine() error {
	for _, program := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "helm", "unshare",
		"nsenter", "chroot", "ip"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%s is not installed; docs/internals/testing.md lists the packages", program)
		}
	}
	if os.Geteuid() != 0 {
		return errors.New("creating namespaces requires root")
	}
	return nil
}

// runInNamespaces builds static programs, as the image has, and runs this test binary again in new namespaces.
func runInNamespaces() error {
	dir, err := os.MkdirTemp("", "dc-kube-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	build := exec.CommandContext(ctx, "go", "build", "-ldflags=-w", "-o", dir+"/bin/",
		testutil.SourcePath("cmd/dc_..."))
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("go build: %w\n%s", err, out)
	}
	cmd := exec.CommandContext(ctx, "unshare",
		append([]string{"--mount", "--net", "--pid", "--kill-child", "--mount-proc"}, os.Args...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), dirEnv+"="+dir), os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd.Run()
}

func TestKubernetes(t *testing.T) {
	if os.Getenv(enableEnv) == "" {
		t.Skip("this test needs a Kubernetes control plane: run \"make kube-check\"")
	}
	if err := checkMachine(); err != nil {
		testutil.Missing(t, "%v", err)
	}
	var names []string
	for _, s := range scenarios {
		names = append(names, s.name)
	}
	selected := names
	if list := os.Getenv(enableEnv); list != "all" {
		selected = strings.Split(list, ",")
	}
	for _, name := range selected {
		if !slices.Contains(names, name) {
			t.Fatalf("there is no scenario %q: choose from %s", name, strings.Join(names, ", "))
		}
	}
	plane := startControlPlane(t, os.Getenv(dirEnv))
	for _, name := range selected {
		t.Run(name, func(t *testing.T) { scenarios[slices.Index(names, name)].run(newCluster(t, plane, name)) })
	}
}

// A controlPlane is a running API server with its controllers.
type controlPlane struct {
	dir   string // the test's directory
	token string // the administrator's bearer token
	api   *apiClient
}

func startControlPlane(t *testing.T, dir string) *controlPlane {
	syscall.Umask(0o022)
	testutil.OK(t, syscall.Mount("tmpfs", "/run", "tmpfs", 0, "")) // for the pods' network namespaces
	testutil.OK(t, ip("link set lo up", "link add pods type bridge", "address add "+hostIP+"/16 dev pods",
		"link set pods address 02:00:00:00:00:01 up"))
	p := &controlPlane{dir: dir, token: rand.Text()}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testutil.OK(t, err)
	der, err := x509.MarshalECPrivateKey(key)
	testutil.OK(t, errors.Join(err,
		os.WriteFile(dir+"/accounts.key", pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), 0o600),
		os.WriteFile(dir+"/tokens.csv", []byte(p.token+",admin,1,system:masters\n"), 0o600)))

	p.start(t, "etcd --data-dir etcd --unsafe-no-fsync")
	p.start(t, `kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --cert-dir tls
		--endpoint-reconciler-type none --service-cluster-ip-range 10.96.0.0/24 --token-auth-file tokens.csv
		--authorization-mode RBAC --service-account-key-file accounts.key --service-account-issuer test
		--service-account-signing-key-file accounts.key --advertise-address `+hostIP)
	waitFor(t, "the API server", func() error {
		if p.api, err = newAPIClient(p.caFile(), p.token); err != nil {
			return err
		}
		return p.api.call("GET", "/readyz", nil, nil)
	})
	p.start(t, `kube-controller-manager --secure-port 0 --leader-elect=false --kubeconfig `+p.kubeconfig(t, "default")+`
		--controllers statefulset,disruption,serviceaccount,garbagecollector,pvc-protection,endpointslice,job`)
	testutil.OK(t, p.api.call("POST", "/api/v1/nodes", fields{"metadata": fields{"name": machineName}}, nil))
	return p
}

// start runs a command line in the background until the test ends. If the program exits earlier, the test fails.
func (p *controlPlane) start(t *testing.T, line string) {
	args, log := strings.Fields(line), new(testutil.Buffer)
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = p.dir, log, log
	testutil.OK(t, cmd.Start())
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		if err := cmd.Wait(); t.Context().Err() == nil {
			t.Errorf("%s exited: %v\n%s", args[0], err, lastLines(log.String()))
		}
	}()
	t.Cleanup(func() { <-exited })
}

func (p *controlPlane) caFile() string { return p.dir + "/tls/apiserver.crt" }

// kubeconfig writes a client configuration with the given default namespace, and returns its path.
func (p *controlPlane) kubeconfig(t *testing.T, namespace string) string {
	path := filepath.Join(p.dir, namespace+".kubeconfig")
	testutil.OK(t, os.WriteFile(path, fmt.Appendf(nil, `{"apiVersion": "v1", "kind": "Config", "current-context": "t",
		"clusters": [{"name": "t", "cluster": {"server": %q, "certificate-authority": %q}}],
		"users": [{"name": "t", "user": {"token": %q}}],
		"contexts": [{"name": "t", "context": {"cluster": "t", "user": "t", "namespace": %q}}]}`,
		apiServer, p.caFile(), p.token, namespace), 0o600))
	return path
}

// waitFor polls f until it returns nil, and fails the test after stepTimeout.
func waitFor(t *testing.T, what string, f func() error) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(pollInterval) {
		err := f()
		if err == nil {
			return
		}
		if time.Since(began) > stepTimeout {
			t.Fatalf("timed out waiting for %s: %v", what, err)
		}
	}
}

// ip runs the program ip once for each line of arguments.
func ip(lines ...string) error {
	for _, line := range lines {
		if out, err := exec.Command("ip", strings.Fields(line)...).CombinedOutput(); err != nil {
			return fmt.Errorf("ip %s: %w: %s", line, err, out)
		}
	}
	return nil
}

// lastLines returns the end of a log.
func lastLines(log string) string {
	lines := strings.SplitAfter(log, "\n")
	return strings.Join(lines[max(0, len(lines)-25):], "")
}
