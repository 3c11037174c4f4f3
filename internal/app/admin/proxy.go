package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/base/loadstats"
	"github.com/distcache/distcache/internal/tls/tickets"
)

// ErrProxy matches the error of a call that only a node can answer, when a dc_client is there: see [Client.Proxy].
var ErrProxy error = fmt.Errorf("%w: this address belongs to a dc_client", errNotServer)

// A Proxy is what a dc_client says of itself.
type Proxy struct {
	Summary  string              `json:"summary,omitempty"` // is the result of ServiceState; older proxies omit it
	Problems []loadstats.Problem `json:"problems"`
	Recent   *loadstats.Recent   `json:"recent,omitempty"` // nil: one of the first release
	Servers  []ProxyServer       `json:"servers"`          // in order of preference
	Refused  uint64              `json:"refused"`          // requests answered DISCONNECTED because no server took them
	Again    uint64              `json:"again"`            // requests sent once more
	Unknown  uint64              `json:"unknown"`          // writes answered DISCONNECTED because their fate is unknown
	Tickets  []tickets.Status    `json:"tickets,omitempty"`
	Command  string              `json:"tickets_command_error,omitempty"`
}

// A ProxyServer is a server as a dc_client sees it.
type ProxyServer struct {
	Name     string    `json:"name"`
	State    string    `json:"state"`
	Since    time.Time `json:"since"` // of the state
	Used     bool      `json:"used"`
	InFlight int       `json:"in_flight"`
	Error    string    `json:"error,omitempty"`
}

// Proxy is how a dc_client and its servers are.
func (c *Client) Proxy(ctx context.Context) (p Proxy, err error) {
	err = c.call(ctx, http.MethodGet, "/v1/overview", nil, &p)
	if errors.Is(err, ErrProxy) { // one of the first release, which has no overview
		err = c.call(ctx, http.MethodGet, statusPath, nil, &p)
		if !slices.ContainsFunc(p.Servers, func(s ProxyServer) bool { return s.State == "ready" }) {
			p.Problems = []loadstats.Problem{{Kind: "no-server", Text: "no server is available"}}
		}
	}
	if err == nil && p.Servers == nil {
		err = fmt.Errorf("%w of dc_client", ErrNotAdmin)
	}
	return p, err
}
