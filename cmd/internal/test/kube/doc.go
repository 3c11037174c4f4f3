// Package kube tests the Helm chart and the Kubernetes manifest; "make kube-check" runs it.
//
// etcd, the API server, the controllers, Helm, kubectl and the distcache programs are real. The type kubelet stands in
// for the scheduler, the kubelet, DNS and kube-proxy. The whole test runs in its own mount, network and PID namespaces,
// so it cannot reach any other cluster, and leaves no process or mount behind.
//
// The test runs each pod's containers, probes and hooks itself. It also imitates volumes and cert-manager, and checks
// only the contents of the monitoring objects. docs/internals/testing.md lists the programs that it needs.
//
// # Scenarios
//
// A client writes throughout each scenario, and every acknowledged write must survive. SCENARIOS=rollout,scale selects
// some of these scenarios:
//
//   - install: the "restricted" level, the password, the sidecar, and that an upgrade keeps the CA
//   - rollout: a rollout while a pod is down
//   - restart: deleting all pods, uninstalling while a pod is down, and reinstalling
//   - scale: three nodes to five and back, with the commands that Helm prints
//   - repair: replacing a node, and recovering from a lost majority
//   - options: cert-manager's Secrets, a seal key, backup, and restoring a live site
//   - loss: emptying all nodes, two backup jobs, and restoring and deleting the kept backup
//   - subchart: aliases, and upgrades with --wait and backups
//   - ca: replacing the CA
//   - manifest: updating version 0.4.0's manifest, whose rollout must lose the quorum as a control, and scaling without
//     Helm
package kube
