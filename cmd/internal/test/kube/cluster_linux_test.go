package kube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// A cluster is the namespace of one scenario, as its operator sees it.
type cluster struct {
	*kubelet
	work string // the operator's working directory, a copy of docs/deploy
	env  []string
}

func newCluster(t *testing.T, plane *controlPlane, namespace string) *cluster {
	dir := filepath.Join(plane.dir, "namespaces", namespace)
	testutil.OK(t, plane.api.call("POST", "/api/v1/namespaces", fields{"metadata": fields{"name": namespace,
		"labels": fields{"pod-security.kubernetes.io/enforce": "restricted"}}}, nil))
	c := &cluster{kubelet: startKubelet(t, plane, namespace, dir), work: dir + "/work", env: []string{
		"KUBECONFIG=" + plane.kubeconfig(t, namespace), "HOME=" + plane.dir, "SOURCE=" + testutil.SourcePath("."),
		"PATH=" + plane.dir + "/bin:" + os.Getenv("PATH")}}
	testutil.OK(t, os.MkdirAll(c.work, 0o755))
	c.run(`cp -RL "$SOURCE"/docs/deploy/. .`)
	waitFor(t, "the service account", func() error { return c.call("GET", "serviceaccounts/default", nil, nil) })
	return c
}

// kubectlExec matches "kubectl exec", which needs a real kubelet. The groups are the pod and the command.
var kubectlExec = regexp.MustCompile(`^kubectl (?:-n \S+ )?exec (\S+) -- (.*)$`)

// try runs a shell script, or one "kubectl exec" or "kubectl logs" command, and returns its output.
func (c *cluster) try(script string) (string, error) {
	if selector, ok := strings.CutPrefix(script, "kubectl logs -l "); ok {
		return c.logs(selector)
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), stepTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir, cmd.Env = c.work, c.env
	if m := kubectlExec.FindStringSubmatch(script); m != nil {
		p := c.pod(m[1])
		if p == nil || p.main.Load() == nil {
			return "", fmt.Errorf("the pod %s is not running", m[1])
		}
		cmd = p.main.Load().exec(ctx, strings.Fields(m[2]))
	}
	cmd.WaitDelay = probeInterval
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), err
}

// logs stands in for "kubectl logs -l", which needs a real kubelet. It returns the output of the pods with the label
// that selector names.
func (c *cluster) logs(selector string) (out string, err error) {
	var list struct{ Items []podObject }
	err = c.call("GET", "pods?labelSelector="+url.QueryEscape(selector), nil, &list)
	for _, object := range list.Items {
		if p := c.pod(object.Metadata.Name); p != nil {
			out += p.log.String()
		}
	}
	return out, err
}

// run is like try, but fails the test if the script fails.
func (c *cluster) run(script string) string {
	c.t.Helper()
	out, err := c.try(script)
	testutil.OK(c.t, err)
	return out
}

// mustFail fails the test unless the script fails with the text want in its output.
func (c *cluster) mustFail(script, want string) {
	c.t.Helper()
	if _, err := c.try(script); err == nil || !strings.Contains(strings.TrimPrefix(err.Error(), script), want) {
		c.t.Fatalf("%s: got %v, want a failure with %q", script, err, want)
	}
}

// codeBlock matches an indented block of commands in a guide or in Helm's notes.
var codeBlock = regexp.MustCompile(`(?m)(?:^    .*\n)+`)

// commandsWith returns the commands of the first block in text that contains marker.
func (c *cluster) commandsWith(text, marker string) (commands []string) {
	c.t.Helper()
	for _, block := range codeBlock.FindAllString(text, -1) {
		if !strings.Contains(block, marker) {
			continue
		}
		for line := range strings.Lines(block) {
			if line = strings.TrimSuffix(line[4:], "\n"); strings.HasPrefix(line, " ") {
				commands[len(commands)-1] += "\n" + line
			} else {
				commands = append(commands, line)
			}
		}
		return commands
	}
	c.t.Fatalf("there is no block of commands with %q", marker)
	return nil
}

// guide returns the commands of the first block in the named guide that contains marker.
func (c *cluster) guide(name, marker string) []string {
	c.t.Helper()
	text, err := os.ReadFile(testutil.SourcePath("docs/" + name))
	testutil.OK(c.t, err)
	return c.commandsWith(string(text), marker)
}

// follow runs the commands in order, and returns their output.
func (c *cluster) follow(commands []string) (out string) {
	c.t.Helper()
	for _, command := range commands {
		out += c.run(command)
	}
	return out
}

// baseValues are Helm's flags in most scenarios. The long heartbeat avoids elections on a machine that is short of CPU
// time, as it runs the control plane and all nodes.
const baseValues = "--set image=distcache,settings.heartbeat=2s"

// install installs the chart, waits for the cluster, and returns a running ledger.
func (c *cluster) install() *ledger {
	c.t.Helper()
	c.run("helm install distcache ./chart " + baseValues)
	c.settle(3)
	return c.newLedger().start()
}

// newLedger returns a ledger that uses the chart's Redis Service.
func (c *cluster) newLedger() *ledger {
	return &ledger{c: c, service: "distcache-redis", password: string(c.secret("distcache-redis")["password"])}
}

func (c *cluster) upgrade(flags string) (notes string) {
	c.t.Helper()
	return c.run("helm upgrade distcache ./chart --reset-then-reuse-values " + flags)
}

func (c *cluster) secret(name string) map[string][]byte {
	c.t.Helper()
	var secret struct{ Data map[string][]byte }
	testutil.OK(c.t, c.call("GET", "secrets/"+name, nil, &secret))
	return secret.Data
}

// members returns the cluster's members, as the node in the given pod sees them.
func (c *cluster) members(pod string) (members []raftstore.Member, err error) {
	out, err := c.try("kubectl exec " + pod + " -- dc_admin members -json")
	if err != nil {
		return nil, err
	}
	return members, json.Unmarshal([]byte(out), &members)
}

// settle waits until the rollout has ended, and the cluster has the given number of voters, all ready.
func (c *cluster) settle(voters int) {
	c.t.Helper()
	c.run("kubectl rollout status statefulset/distcache")
	waitFor(c.t, "a healthy cluster", func() error {
		members, err := c.members("distcache-0")
		for _, m := range members {
			if !m.Voter || m.Error != "" || m.Reason != "" || !m.TerminatingSince.IsZero() {
				err = errors.Join(err, fmt.Errorf("%s is not a ready voter: %s%s", m.Name, m.Error, m.Reason))
			}
		}
		if endpoints := len(c.endpoints("distcache", 9001)); len(members) != voters || endpoints != voters {
			err = errors.Join(err, fmt.Errorf("%d members and %d endpoints, want %d", len(members), endpoints, voters))
		}
		return err
	})
}

// takeDown kills the pod's container, keeps it from restarting, and waits until Kubernetes has noticed.
func (c *cluster) takeDown(pod string) {
	c.t.Helper()
	c.setDown(pod, true)
	c.run("kubectl wait --for=condition=Ready=false --timeout=5m pod/" + pod)
}

// waitUntilDeleted waits until each of the pods has been deleted. A new pod of the same name does not matter.
func (c *cluster) waitUntilDeleted(pods ...*pod) {
	c.t.Helper()
	for _, p := range pods {
		waitFor(c.t, "the deletion of "+p.Metadata.Name, func() error {
			var now podObject
			err := c.call("GET", "pods/"+p.Metadata.Name, nil, &now)
			if errors.Is(err, errNotFound) || err == nil && now.Metadata.UID != p.Metadata.UID {
				return nil
			}
			return errors.Join(err, errors.New("the pod still exists"))
		})
	}
}

// expectStops checks the lowest number of running nodes, and how often a node has stopped, since the previous call of
// takeFewest.
func (c *cluster) expectStops(wantFewest, wantStops int) {
	c.t.Helper()
	if fewest, stops := c.takeFewest(); fewest != wantFewest || stops != wantStops {
		c.t.Errorf("at least %d nodes were running, with %d stops; want %d and %d", fewest, stops, wantFewest,
			wantStops)
	}
}
