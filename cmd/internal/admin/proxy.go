package admin

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/tls/tickets"
	"github.com/distcache/distcache/proxy"
)

// ErrProxy is returned when a request that needs a dc_server reaches the admin listener of a dc_client. Use
// [Client.Proxy] to query a dc_client.
var ErrProxy error = fmt.Errorf("%w: this address belongs to a dc_client", errNotServer)

// A Proxy is the status of a dc_client, as reported by its admin listener.
type Proxy struct {
	// Summary is a sentence or two that says whether the proxy is serving clients.
	Summary  string              `json:"summary,omitempty"`
	Problems []loadstats.Problem `json:"problems"`
	// Recent holds the proxy's load statistics.
	Recent  *loadstats.Recent `json:"recent,omitempty"`
	Servers []ProxyServer     `json:"servers"` // in order of preference
	// ClusterID identifies the only cluster to which the proxy sends requests. It is empty if the proxy uses standalone
	// nodes or servers without a cluster ID.
	ClusterID string `json:"cluster_id,omitempty"`
	// Refused counts requests that failed with DISCONNECTED because no server was available.
	Refused uint64 `json:"refused"`
	Again   uint64 `json:"again"` // number of retried requests
	// Unknown counts writes that failed with DISCONNECTED because their outcome is unknown.
	Unknown uint64           `json:"unknown"`
	Tickets []tickets.Status `json:"tickets,omitempty"`
	Command string           `json:"tickets_command_error,omitempty"`
	// Certificates lists the certificates that the proxy shows to its clients.
	Certificates []loadstats.Certificate `json:"certificates,omitempty"`
	// Cache is nil if the proxy has cached no database.
	Cache *proxy.CacheStatus `json:"cache,omitempty"`
}

// A ProxyServer is the state of one upstream server, as seen by a dc_client.
type ProxyServer struct {
	Name      string    `json:"name"`
	State     string    `json:"state"`
	Since     time.Time `json:"since"` // time of the last change of State
	Used      bool      `json:"used"`
	InFlight  int       `json:"in_flight"`
	Error     string    `json:"error,omitempty"`
	ClusterID string    `json:"cluster_id,omitempty"`
}

// Proxy returns the status of the connected dc_client and its upstream servers.
func (c *Client) Proxy(ctx context.Context) (p Proxy, err error) {
	err = c.call(ctx, http.MethodGet, "/v1/overview", nil, &p)
	if err == nil && p.Servers == nil {
		err = fmt.Errorf("%w of dc_client", ErrNotAdmin)
	}
	return p, err
}
