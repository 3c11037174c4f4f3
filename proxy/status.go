package proxy

import (
	"fmt"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/wire/store"
)

// A Status is a snapshot of the proxy's counters and of its servers' states. It contains no session data.
type Status struct {
	Servers []ServerStatus `json:"servers"` // in order of preference
	Refused uint64         `json:"refused"` // requests that failed with DISCONNECTED because no server accepted them
	Again   uint64         `json:"again"`   // number of retries, on another server or another connection
	Unknown uint64         `json:"unknown"` // writes that failed with DISCONNECTED and may have been applied
	// ClusterID identifies the cluster that the proxy stays with. It is empty while the proxy uses standalone nodes or
	// servers without a cluster ID.
	ClusterID string `json:"cluster_id,omitempty"`
	// Denied reports whether the cluster's access rules refuse all requests of the proxy.
	Denied bool `json:"denied,omitempty"`
	// UsesRecords reports whether the proxy has had a request for more than TLS sessions.
	UsesRecords bool `json:"uses_records,omitempty"`
	// Cache describes the cache of records. It is zero if no database has been cached.
	Cache CacheStatus `json:"cache,omitzero"`
}

// A ServerStatus is the state of one server.
type ServerStatus struct {
	Name     string    `json:"name"`
	State    State     `json:"state"`
	Since    time.Time `json:"since"`           // when the server entered its current state
	Used     bool      `json:"used"`            // whether this is the active server
	InFlight int       `json:"in_flight"`       // number of requests in flight
	Error    string    `json:"error,omitempty"` // why the server is down
	// ClusterID is the cluster ID that the server last reported. It is empty if the server has none.
	ClusterID string `json:"cluster_id,omitempty"`
	// NoRecords says why the proxy can use the server only for TLS sessions. It is empty if there is no such reason.
	NoRecords string `json:"no_records,omitempty"`
}

// Status returns the current state of the proxy and its servers. It is safe for concurrent use.
func (p *Proxy) Status() Status {
	s := p.ownStatus()
	if twin := p.twin.Load(); twin != nil {
		s.addTwin(twin.ownStatus())
	}
	if s.Cache.Databases == nil && s.Cache.Misses.Total() == 0 {
		s.Cache = CacheStatus{}
	}
	return s
}

// ownStatus is like Status, but leaves out the twin.
func (p *Proxy) ownStatus() Status {
	s := Status{Refused: p.refused.Load(), Again: p.retried.Load(), Unknown: p.unknown.Load()}
	p.mu.Lock()
	defer p.mu.Unlock()
	current := p.current.Load()
	s.Denied = current != nil && access.Standing(current.standing.Load()) == access.Refused
	s.Cache = p.cacheStatus(current)
	s.ClusterID = p.home.group.String()
	s.UsesRecords = p.usesRecords.Load()
	for _, u := range p.upstreams {
		one := ServerStatus{Name: u.server.Name, State: u.state, Since: u.since, ClusterID: u.cluster.ID.String()}
		if u.link != nil {
			one.Used = u.link == current
			one.InFlight = u.link.inFlight()
		} else if u.err != nil {
			one.Error = u.err.Error()
		}
		one.NoRecords = p.whyNoRecords(u)
		s.Servers = append(s.Servers, one)
	}
	return s
}

// Ready implements [store.Readier]. It returns an error if the proxy is closed, or if no server has been ready for
// about [Config.Timeout]. The proxy therefore stays ready during a short outage, such as a leader election.
func (p *Proxy) Ready() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || p.shouldFailFast(time.Now()) {
		return fmt.Errorf("%w: no server answers requests", store.ErrDown)
	}
	return nil
}
