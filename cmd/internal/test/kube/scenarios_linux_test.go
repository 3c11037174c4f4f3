package kube

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/distcache/distcache/internal/test/testutil"
)

// install follows the guide's installation, and checks what protects the cluster.
func install(c *cluster) {
	c.mustFail("kubectl run control --image=distcache", "violates PodSecurity")
	c.follow(c.guide("containers.md", "helm install"))
	c.settle(3)
	l := c.newLedger().start()
	members, err := c.members("distcache-0")
	testutil.OK(c.t, err)
	for _, m := range members {
		if m.Certificate != "distcache://distcache/node/"+m.Name {
			c.t.Errorf("%s has the certificate %q", m.Name, m.Certificate)
		}
	}
	conn, err := dialRedis(c.endpoints("distcache-redis", 0)[0], nil)
	testutil.OK(c.t, err)
	defer conn.Close()
	for command, want := range map[string]string{"GET key1": "-NOAUTH", "AUTH wrong": "-WRONGPASS"} {
		if _, err := conn.do(command); err == nil || !strings.HasPrefix(err.Error(), want) {
			c.t.Errorf("%s: got %v, want %s", command, err, want)
		}
	}
	checkSidecar(c)

	ca := c.secret("distcache-ca")
	c.takeFewest()
	c.run(`echo 'settings: {sessions: 5000000}' >more.yaml`)
	c.upgrade("-f more.yaml")
	c.settle(3)
	c.expectStops(2, 3)
	if out := c.run("kubectl exec distcache-0 -- dc_admin status -json"); !strings.Contains(out, ": 5000000,") {
		c.t.Errorf("the setting has no effect:\n%s", out)
	}
	c.mustFail("helm template distcache ./chart --set image=distcache -s templates/secrets.yaml | kubectl apply -f -",
		"field is immutable")
	if !maps.EqualFunc(ca, c.secret("distcache-ca"), bytes.Equal) {
		c.t.Error("the CA has changed")
	}
	c.run("kubectl delete secret distcache-ca")
	c.mustFail("helm upgrade distcache ./chart --reset-then-reuse-values", "would refuse a new CA")
	l.finish()
}

// checkSidecar runs the guide's sidecar, and stores sessions through it as a user who shares no group with it.
func checkSidecar(c *cluster) {
	c.follow(c.guide("containers.md", "web-certs"))
	line := c.guide("containers.md", "-server TLS:distcache:9001")[0]
	command := strings.Fields(strings.ReplaceAll(line, `\`, ""))
	c.run(`sed 's|COMMAND|` + strings.Join(command, `", "`) + `|' "$SOURCE"/cmd/internal/test/kube/testdata/web.yaml |
		kubectl apply -f -; kubectl wait --for=condition=Ready --timeout=5m pod/web`)
	const webUser = 33
	waitFor(c.t, "the sidecar", func() error {
		out, err := c.pod("web").main.Load().execAs(c.t.Context(), webUser, webUser, webUser, strings.Fields(
			"dc_test -connect UNIX:/run/distcache/scache -ops 20 -mintimeout 300000")).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

// rollout checks that a rollout waits for a pod that is down.
func rollout(c *cluster) {
	l := c.install()
	c.takeFewest()
	c.takeDown("distcache-0")
	c.upgrade("--set settings.log-level=info")
	waitFor(c.t, "the preStop hook of distcache-2", func() error {
		members, err := c.members("distcache-1")
		if err == nil && members[2].TerminatingSince.IsZero() {
			err = errors.New("it is not terminating")
		}
		return err
	})
	c.mustFail("kubectl exec distcache-2 -- dc_admin check -can-stop", "distcache-0 is unreachable")
	l.waitForWrites()
	c.expectStops(2, 1)
	c.setDown("distcache-0", false)
	c.settle(3)
	c.expectStops(2, 3)
	l.finish()
}

// restart checks that pods that are all deleted do not wait for each other. They would wait for a day.
func restart(c *cluster) {
	l := c.install()
	c.run("kubectl delete pod -l app=distcache")
	c.run("kubectl wait --for=create --timeout=5m pod/distcache-0 pod/distcache-1 pod/distcache-2")
	c.run("kubectl wait --for=condition=Ready --timeout=5m pod -l app=distcache")
	c.settle(3)
	l.waitForWrites()

	c.takeDown("distcache-0")
	c.run("helm uninstall distcache")
	c.waitUntilDeleted(c.pod("distcache-0"), c.pod("distcache-1"), c.pod("distcache-2"))
	c.setDown("distcache-0", false)
	c.run("helm install distcache ./chart " + baseValues)
	c.settle(3)
	l.finish()
}

// scale goes from three nodes to five and back, twice, with only the commands that Helm prints.
func scale(c *cluster) {
	l := c.install()
	c.mustFail("helm upgrade distcache ./chart --reset-then-reuse-values --set replicas=7", "scale to 5 first")
	c.takeFewest()
	for range 2 {
		c.follow(c.commandsWith(c.follow(c.guide("containers.md", "replicas=5")), "rollout status"))
		c.settle(5)
		c.expectStops(3, 0)
		l.waitForWrites()
		last := c.pod("distcache-4")
		notes := c.upgrade("--set replicas=3")
		c.waitUntilDeleted(last)
		c.mustFail("kubectl exec distcache-0 -- dc_admin check", "distcache-4")
		c.follow(c.commandsWith(notes, "dc_admin remove"))
		c.settle(3)
		c.expectStops(3, 2)
	}
	l.finish()
}

// repair follows the guide to replace a node, and to recover from the loss of two nodes.
func repair(c *cluster) {
	l := c.install()
	serverID := func() string {
		_, id, _ := strings.Cut(c.run("kubectl exec distcache-1 -- dc_admin status -json"), `"id":`)
		return strings.Fields(id)[0]
	}
	before := serverID()
	c.follow(c.guide("containers.md", "pvc sessions-distcache-1 --wait=false"))
	c.run("kubectl wait --for=create --timeout=5m pod/distcache-1")
	c.run("kubectl wait --for=condition=Ready --timeout=5m pod/distcache-1")
	c.settle(3)
	if serverID() == before {
		c.t.Error("the node still has its old data directory")
	}
	l.finish() // The survivor now has every acknowledged write.

	c.takeDown("distcache-0")
	c.takeDown("distcache-2")
	for _, command := range c.guide("containers.md", "--replicas=0") {
		if strings.Contains(command, "dc_admin recover") && !strings.HasSuffix(command, "-yes") {
			c.mustFail(command, "nothing was changed")
		} else {
			c.run(command)
		}
	}
	c.setDown("distcache-0", false)
	c.setDown("distcache-2", false)
	c.follow(c.guide("containers.md", `"ordinals"`))
	c.settle(3)
	c.upgrade("--set replicas=4 --force-conflicts")
	c.settle(4)
	l.start().finish()
}

// replaceCA follows the guide's three upgrades, from the generated CA to a CA of the operator.
func replaceCA(c *cluster) {
	l := c.install()
	c.follow(c.guide("containers.md", "web-certs"))
	c.run("dc_admin certs init new")
	c.takeFewest()
	for i, cas := range [][]string{{"ca", "new"}, {"new", "ca"}, {"new"}} {
		c.run(fmt.Sprintf(`for ca in %s; do cat $ca/ca.pem; done >ca.pem
			kubectl create secret generic ca-%d --from-file=ca.pem --from-file=%s/ca-key.pem`,
			strings.Join(cas, " "), i, cas[0]))
		c.upgrade(fmt.Sprint("--set tls.caSecret=ca-", i))
		c.settle(3)
		c.expectStops(2, 3)
	}
	// The last upgrade has left a cluster that accepts a certificate from the new CA.
	c.run("dc_admin certs new new client web")
	conn, err := dialRedis(c.endpoints("distcache", 6379)[0], c.clientTLS("new/web"))
	testutil.OK(c.t, err)
	defer conn.Close()
	_, err = conn.do("AUTH " + l.password)
	testutil.OK(c.t, err)
	l.finish()
}

// clientTLS returns the configuration of a client whose certificate is in dir, below the working directory.
func (c *cluster) clientTLS(dir string) *tls.Config {
	pair, err := tls.LoadX509KeyPair(c.work+"/"+dir+"/cert.pem", c.work+"/"+dir+"/key.pem")
	testutil.OK(c.t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(c.run("cat " + dir + "/ca.pem")))
	return &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots, ServerName: "distcache"}
}

// manifest updates the StatefulSet of version 0.4.0 with the generated manifest, and scales it without Helm.
func manifest(c *cluster) {
	// The old manifest asks for a service account token, which the test's kubelet refuses to mount.
	testutil.OK(c.t, c.call("PATCH", "serviceaccounts/default", fields{"automountServiceAccountToken": false}, nil))
	c.run(`mv kubernetes.yaml new.yaml`)
	c.run(`cp "$SOURCE"/cmd/internal/test/kube/testdata/kubernetes-0.4.0.yaml kubernetes.yaml`)
	c.follow(c.guide("containers.md", "kubectl apply -f kubernetes.yaml"))
	c.settle(3)
	c.run("dc_admin certs new ca client web")
	l := (&ledger{c: c, service: "distcache", port: 6379, tls: c.clientTLS("ca/web")}).start()

	// This is the control for the scenario "rollout": without the preStop hook, the same steps must lose the quorum.
	c.takeDown("distcache-0")
	c.takeFewest()
	last := c.pod("distcache-2")
	c.run("kubectl rollout restart statefulset/distcache")
	c.waitUntilDeleted(last)
	if fewest, _ := c.takeFewest(); fewest != 1 {
		c.t.Errorf("the control kept %d nodes running, want 1", fewest)
	}
	c.setDown("distcache-0", false)
	c.settle(3)

	c.takeFewest()
	c.run("kubectl apply -f new.yaml")
	c.settle(3)
	c.expectStops(2, 3)

	c.run(`dc_admin certs new ca node distcache-3 distcache-3.distcache distcache
		kubectl create secret generic distcache-certs --from-file=ca.pem=ca/ca.pem $(for n in 0 1 2 3; do
			for f in cert key; do echo --from-file=distcache-$n-$f.pem=ca/distcache-$n/$f.pem; done; done) \
			--dry-run=client -o yaml | kubectl apply -f -
		sed 's/replicas: 3/replicas: 4/; s/distcache-2.distcache:7001/&,distcache-3=distcache-3.distcache:7001/' \
			new.yaml | kubectl apply -f -`)
	c.run("kubectl exec distcache-0 -- dc_admin grant distcache-3")
	c.settle(4)
	c.expectStops(3, 0)
	l.finish()
}
