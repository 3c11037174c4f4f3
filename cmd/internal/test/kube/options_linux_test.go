package kube

import (
	"fmt"
	"strings"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// options installs the chart with all its options, backs the cluster up, and restores it.
func options(c *cluster) {
	c.defineResource("cert-manager.io", "Certificate")
	c.defineResource("monitoring.coreos.com", "ServiceMonitor")
	c.defineResource("monitoring.coreos.com", "PrometheusRule")
	c.follow(c.guide("encryption.md", "distcache-seal"))
	c.run(`helm install distcache ./chart ` + baseValues + `,tls.issuerRef.name=ours,seal.secret=distcache-seal \
		--set monitoring.enabled=true,backup.enabled=true`)
	c.issueCertificates()
	c.settle(3)
	c.run("kubectl exec distcache-0 -- dc_server -check")
	l := c.newLedger().start()
	l.finish()
	c.runBackupJob("backup")
	// Keys are not encrypted, so they show that the search reaches the data and the backup.
	c.run("grep -rl key1 ../claims | grep 'distcache-.*\\.backup'")
	c.mustFail("grep -rl "+valuePrefix+" ../claims", "exit status 1")

	// Restore with a certificate from the other source, a CA in a Secret. It is the same CA, so the nodes agree.
	c.run("kubectl create secret generic own-ca --from-file=ca/ca.pem --from-file=ca/ca-key.pem")
	c.run(`helm upgrade distcache ./chart ` + baseValues + `,tls.caSecret=own-ca,seal.secret=distcache-seal \
		--set backup.enabled=true`)
	c.settle(3)
	restoreLiveSite(c, l)
}

// restoreLiveSite deletes the records of backedUp, and follows the guide to restore them while visitors keep writing.
func restoreLiveSite(c *cluster, backedUp *ledger) {
	expectSuspended := func(want string) {
		c.t.Helper()
		if got := c.run("kubectl get cronjob distcache-backup -o jsonpath={.spec.suspend}"); got != want {
			c.t.Errorf("the CronJob has suspend=%s, want %s", got, want)
		}
	}
	c.run("kubectl exec distcache-0 -- dc_admin flush records -yes")
	visitors := c.newLedger()
	visitors.attempts = backedUp.attempts // The visitors must not write the lost keys again.
	visitors.start()
	c.runBackupJob("after-the-flush")

	files := listedBackups(c.follow(c.guide("containers.md", `"suspend": true`)))
	if len(files) != 2 {
		c.t.Fatalf("the logs list the backups %q, want two", files)
	}
	c.upgrade("") // An upgrade during the repair must not resume the backups.
	expectSuspended("true")

	c.followWithFile("create job restore", files[0])
	visitors.waitForWrites()
	backedUp.verify()

	c.follow(c.guide("containers.md", `"suspend": false`))
	expectSuspended("false")
}

// subchart installs and upgrades a parent chart with --wait and backups. The parent has the chart under two aliases.
func subchart(c *cluster) {
	c.run(`cp -R "$SOURCE"/cmd/internal/test/kube/testdata/shop .`)
	c.run(`mkdir shop/charts; cp -R chart shop/charts/distcache`)
	const upgrade = "helm upgrade --install shop ./shop --wait --timeout 4m "
	const oldName = "--set logins.fullnameOverride=shop-distcache"

	// With this name and without the label, the StatefulSet is like that of version 0.5.0, which ignored the alias.
	c.run(upgrade + oldName)
	c.run("kubectl label statefulset/shop-distcache app-")
	password := string(c.secret("shop-distcache-redis")["password"])
	l := (&ledger{c: c, service: "shop-distcache-redis", password: password}).start()
	c.mustFail(upgrade+"--reset-values", "set logins.fullnameOverride")

	c.run(upgrade + oldName + ",logins.image=distcache:next")
	c.run(upgrade + "--reset-then-reuse-values --set cache.enabled=true")
	c.run("kubectl exec shop-cache-0 -- dc_admin check -ready")
	l.finish()
}

// defineResource registers a custom resource that accepts any contents, in place of its operator's definition.
func (c *cluster) defineResource(group, kind string) {
	plural := strings.ToLower(kind) + "s"
	schema := fields{"openAPIV3Schema": fields{"type": "object", "x-kubernetes-preserve-unknown-fields": true}}
	testutil.OK(c.t, c.plane.api.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", fields{
		"metadata": fields{"name": plural + "." + group},
		"spec": fields{"group": group, "scope": "Namespaced", "names": fields{"kind": kind, "plural": plural},
			"versions": []fields{{"name": "v1", "served": true, "storage": true, "schema": schema}}}}, nil))
	c.run("kubectl wait --for=condition=Established --timeout=5m crd/" + plural + "." + group)
}

// issueCertificates stands in for cert-manager: it creates the Secret that each Certificate asks for.
func (c *cluster) issueCertificates() {
	var list struct {
		Items []struct {
			Spec struct {
				SecretName     string
				URIs, DNSNames []string
			}
		}
	}
	path := "/apis/cert-manager.io/v1/namespaces/" + c.namespace + "/certificates"
	testutil.OK(c.t, c.plane.api.call("GET", path, nil, &list))
	c.run("dc_admin certs init ca")
	for _, certificate := range list.Items {
		id, err := tlsconf.ParseIdentity(certificate.Spec.URIs[0])
		testutil.OK(c.t, err)
		c.run(fmt.Sprintf(`dc_admin certs new ca %s %s %s; cd ca/%[2]s
			kubectl create secret generic %[4]s --from-file=ca.crt=ca.pem,tls.crt=cert.pem,tls.key=key.pem`,
			id.Role, id.Name, strings.Join(certificate.Spec.DNSNames, " "), certificate.Spec.SecretName))
	}
}
