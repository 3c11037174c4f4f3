package kube

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/base/wait"
)

// machineName is the name of the only Kubernetes Node.
const machineName = "machine"

// A kubelet runs the pods of one namespace. It also resolves the names of Services, from the EndpointSlices that the
// real controller maintains.
type kubelet struct {
	t         *testing.T
	plane     *controlPlane
	namespace string
	dir       string // holds the volumes, the containers' file systems, and etc/hosts
	workers   sync.WaitGroup

	mu        sync.Mutex
	pods      []*pod // every pod so far, oldest first
	slices    []endpointSlice
	hosts     string          // the contents of etc/hosts
	down      map[string]bool // names of the pods that must not run
	running   int             // number of running distcache nodes
	fewest    int             // lowest value of running since the last call of takeFewest
	nodeStops int             // how often a distcache node has stopped
}

// startKubelet runs the pods of namespace until the test ends.
func startKubelet(t *testing.T, plane *controlPlane, namespace, dir string) *kubelet {
	k := &kubelet{t: t, plane: plane, namespace: namespace, dir: dir, down: map[string]bool{}}
	k.workers.Go(func() {
		for range wait.Ticks(t.Context(), pollInterval) {
			if err := errors.Join(k.syncPods(t.Context()), k.syncNames()); err != nil {
				t.Error(err)
			}
		}
	})
	t.Cleanup(func() {
		k.workers.Wait()
		for _, p := range k.pods {
			if t.Failed() {
				t.Logf("pod %s at %s:\n%s", p.Metadata.Name, p.ip, lastLines(p.log.String()))
			}
		}
	})
	return k
}

// call is apiClient.call for a path below the namespace's core resources.
func (k *kubelet) call(method, path string, request, response any) error {
	return k.plane.api.call(method, "/api/v1/namespaces/"+k.namespace+"/"+path, request, response)
}

// syncPods starts a worker for each new pod, and tells the workers about deletions.
func (k *kubelet) syncPods(ctx context.Context) error {
	var list struct{ Items []podObject }
	if err := k.call("GET", "pods", nil, &list); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	current := map[string]podObject{}
	for _, object := range list.Items {
		current[object.Metadata.UID] = object
	}
	for _, p := range k.pods {
		if object, exists := current[p.Metadata.UID]; !exists || object.Metadata.DeletionTimestamp != "" {
			p.markDeleted(object.Metadata.DeletionGracePeriodSeconds)
		}
		delete(current, p.Metadata.UID)
	}
	for _, object := range current {
		p := newPod(ctx, k, object)
		k.pods = append(k.pods, p)
		k.workers.Go(func() {
			if err := p.run(); err != nil && ctx.Err() == nil {
				k.t.Errorf("pod %s: %v", p.Metadata.Name, err)
			}
		})
	}
	return nil
}

// syncNames rewrites the hosts file that all pods share. A Service's name resolves to its ready endpoints.
func (k *kubelet) syncNames() error {
	var list struct{ Items []endpointSlice }
	path := "/apis/discovery.k8s.io/v1/namespaces/" + k.namespace + "/endpointslices"
	if err := k.plane.api.call("GET", path, nil, &list); err != nil {
		return err
	}
	var hosts strings.Builder
	hosts.WriteString("127.0.0.1 localhost\n")
	for _, slice := range list.Items {
		service := slice.Metadata.Labels[serviceLabel]
		for _, e := range slice.Endpoints {
			if e.Conditions.Ready {
				fmt.Fprintln(&hosts, e.Addresses[0], service)
			}
			if e.Conditions.Ready && e.Hostname != "" {
				fmt.Fprintln(&hosts, e.Addresses[0], e.Hostname+"."+service)
			}
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.slices = list.Items; hosts.String() == k.hosts {
		return nil
	}
	k.hosts = hosts.String()
	return errors.Join(os.MkdirAll(k.dir+"/etc", 0o755), os.WriteFile(k.dir+"/hosts", []byte(k.hosts), 0o644),
		os.Rename(k.dir+"/hosts", k.dir+"/etc/hosts"))
}

const serviceLabel = "kubernetes.io/service-name"

// endpoints returns the addresses to which kube-proxy would send connections for a Service. If port is 0, the Service
// must have one port.
func (k *kubelet) endpoints(service string, port int) (addresses []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, slice := range k.slices {
		if slice.Metadata.Labels[serviceLabel] != service {
			continue
		}
		for _, e := range slice.Endpoints {
			for _, p := range slice.Ports {
				if e.Conditions.Ready && (port == 0 || port == p.Port) {
					addresses = append(addresses, net.JoinHostPort(e.Addresses[0], strconv.Itoa(p.Port)))
				}
			}
		}
	}
	return addresses
}

// pod returns the latest pod with the given name, or nil.
func (k *kubelet) pod(name string) (latest *pod) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range k.pods {
		if p.Metadata.Name == name {
			latest = p
		}
	}
	return latest
}

// setDown kills the named pod's container and keeps it from starting, or allows it to start again.
func (k *kubelet) setDown(name string, down bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.down[name] = down
}

func (k *kubelet) isDown(name string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.down[name]
}

// countNode records that a distcache node has started (+1) or is stopping (-1).
func (k *kubelet) countNode(change int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.running += change
	k.fewest = min(k.fewest, k.running)
	if change < 0 {
		k.nodeStops++
	}
}

// takeFewest returns the lowest number of running distcache nodes, and the number of stops, since the previous call.
func (k *kubelet) takeFewest() (fewest, stops int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	fewest, stops = k.fewest, k.nodeStops
	k.fewest, k.nodeStops = k.running, 0
	return fewest, stops
}
