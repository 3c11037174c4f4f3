package kube

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/internal/test/testutil"
)

// probeInterval replaces the periods of the probes, and the back-off before a container is restarted.
const probeInterval = time.Second

// podCount numbers the pods of all scenarios, so that each gets a new address.
var podCount atomic.Int32

// A pod runs one Kubernetes pod with a single container, apart from its init containers.
type pod struct {
	podObject
	k       *kubelet
	ip      string
	network string // the name of the network namespace, and of its interface on the bridge
	log     testutil.Buffer
	main    atomic.Pointer[container] // nil until the container has been created

	// live ends when the pod is deleted, and grace ends when its processes must be killed. Both end with the test.
	live, grace       context.Context
	endLive, endGrace context.CancelFunc
	deletion          sync.Once
}

func newPod(ctx context.Context, k *kubelet, object podObject) *pod {
	n := podCount.Add(1)
	p := &pod{podObject: object, k: k, ip: fmt.Sprintf("10.77.%d.%d", 1+n/250, 1+n%250), network: fmt.Sprint("pod", n)}
	p.grace, p.endGrace = context.WithCancel(ctx)
	p.live, p.endLive = context.WithCancel(p.grace)
	return p
}

// markDeleted starts the pod's termination, with the given grace period.
func (p *pod) markDeleted(graceSeconds int) {
	p.deletion.Do(func() {
		time.AfterFunc(time.Duration(graceSeconds)*time.Second, p.endGrace)
		p.endLive()
	})
}

// run takes the pod from scheduling to its removal from the API server.
func (p *pod) run() error {
	if p.retry(p.schedule) {
		if err := p.runScheduled(); err != nil {
			return err
		}
	}
	<-p.live.Done()
	if p.k.t.Context().Err() != nil {
		return nil
	}
	// The request fails if the pod is already gone, and the precondition then protects its successor.
	_ = p.k.call("DELETE", "pods/"+p.Metadata.Name,
		fields{"gracePeriodSeconds": 0, "preconditions": fields{"uid": p.Metadata.UID}}, nil)
	return nil
}

// retry calls f until it succeeds, and logs its errors. It returns false if the pod is deleted first.
func (p *pod) retry(f func() error) bool {
	for p.live.Err() == nil {
		err := f()
		if err == nil {
			return true
		}
		fmt.Fprintln(&p.log, "kubelet:", err)
		wait.For(p.live, probeInterval)
	}
	return false
}

// schedule binds the pod to the machine, if all its claims exist. It also binds the claims, as a storage class with
// the mode WaitForFirstConsumer does.
func (p *pod) schedule() error {
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim != nil {
			name := v.PersistentVolumeClaim.ClaimName
			if _, err := p.claimDir(name); err != nil {
				return err
			}
			bound := fields{"status": fields{"phase": "Bound"}}
			if err := p.k.call("PATCH", "persistentvolumeclaims/"+name+"/status", bound, nil); err != nil {
				return err
			}
		}
	}
	return p.k.call("POST", "pods/"+p.Metadata.Name+"/binding", fields{
		"metadata": fields{"name": p.Metadata.Name, "uid": p.Metadata.UID}, "target": fields{"name": machineName}}, nil)
}

// runScheduled runs the pod's containers until the pod is deleted or has finished.
func (p *pod) runScheduled() (err error) {
	in := "-n " + p.network + " "
	err = ip("netns add "+p.network, "link add "+p.network+" type veth peer name eth0 netns "+p.network,
		"link set "+p.network+" master pods up", in+"address add "+p.ip+"/16 dev eth0", in+"link set eth0 up",
		in+"link set lo up")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, ip("link delete "+p.network, "netns delete "+p.network)) }()
	p.report("Pending", false)
	volumes := map[string]string{}
	for _, v := range p.Spec.Volumes {
		if !p.retry(func() (err error) { volumes[v.Name], err = p.prepareVolume(v); return err }) {
			return nil
		}
	}
	for _, spec := range p.Spec.InitContainers {
		c, err := newContainer(p, spec, volumes)
		if err != nil || !p.retry(func() error { return c.run(p.live, c.command) }) {
			return err
		}
	}
	c, err := newContainer(p, p.Spec.Containers[0], volumes)
	if err != nil {
		return err
	}
	p.main.Store(c)
	if p.Spec.RestartPolicy == "Never" {
		phase := "Succeeded"
		if c.run(p.live, c.command) != nil {
			phase = "Failed"
		}
		p.report(phase, false)
		return nil
	}
	for ; p.live.Err() == nil; wait.For(p.live, probeInterval) {
		if !p.k.isDown(p.Metadata.Name) {
			if err := p.supervise(c); err != nil {
				return err
			}
			p.report("Running", false)
		}
	}
	return nil
}

// supervise runs the container c until it exits, is set down, or has been terminated. Like the kubelet, it terminates
// a container with the preStop hook, then SIGTERM, and SIGKILL at the end of the grace period.
func (p *pod) supervise(c *container) error {
	ctx, kill := context.WithCancel(p.grace)
	defer kill()
	cmd := c.exec(ctx, c.command)
	cmd.Stdout, cmd.Stderr = &p.log, &p.log
	if err := cmd.Start(); err != nil {
		return err
	}
	stopping := func() {}
	if c.Name == "node" {
		p.k.countNode(+1)
		stopping = sync.OnceFunc(func() { p.k.countNode(-1) })
	}
	var helpers sync.WaitGroup
	helpers.Go(func() { p.probe(ctx, c, kill) })
	helpers.Go(func() {
		select {
		case <-ctx.Done():
			return
		case <-p.live.Done():
		}
		if err := c.run(ctx, c.Lifecycle.PreStop.Exec.Command); err != nil {
			fmt.Fprintln(&p.log, "kubelet: the preStop hook failed:", err)
		}
		stopping()
		_ = cmd.Process.Signal(syscall.SIGTERM) // fails only if the process has exited
	})
	fmt.Fprintln(&p.log, "kubelet: the container exited:", cmd.Wait())
	stopping()
	kill()
	helpers.Wait()
	return nil
}

// probe reports the readiness of c until ctx is done, and calls kill if the pod is set down. The startup and liveness
// probes must each succeed once before the pod can be ready.
func (p *pod) probe(ctx context.Context, c *container, kill func()) {
	started, ready := false, false
	for wait.For(ctx, probeInterval) {
		if p.k.isDown(p.Metadata.Name) {
			kill()
			return
		}
		passes := func(probe execAction) bool { return c.run(ctx, probe.Exec.Command) == nil }
		started = started || passes(c.StartupProbe) && passes(c.LivenessProbe)
		if now := started && passes(c.ReadinessProbe); now != ready {
			ready = now
			p.report("Running", ready)
		}
	}
}

// report updates the pod's status in the API server.
func (p *pod) report(phase string, ready bool) {
	condition := fields{"type": "Ready", "status": "False", "lastTransitionTime": time.Now().UTC().Format(time.RFC3339)}
	if ready {
		condition["status"] = "True"
	}
	err := p.k.call("PATCH", "pods/"+p.Metadata.Name+"/status", fields{
		"metadata": fields{"uid": p.Metadata.UID},
		"status": fields{"phase": phase, "podIP": p.ip, "podIPs": []fields{{"ip": p.ip}},
			"conditions": []fields{condition}}}, nil)
	if err != nil && p.live.Err() == nil {
		p.k.t.Errorf("pod %s: %v", p.Metadata.Name, err)
	}
}
