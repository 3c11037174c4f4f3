package main

import (
	"context"
	"path/filepath"
	"strings"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/loadtest"
)

// A participant is an entrant whose servers are running. Its serverGroup connects in the entrant's protocol.
type participant struct {
	*serverGroup
	entrant entrant
	loads   map[dataset]*loadtest.Bench // the load generator of each dataset that has been preloaded
}

// newParticipant returns the participant for e, which uses the running servers of f. If e needs proxies,
// newParticipant starts them, and the caller must call stopProxies.
func newParticipant(ctx context.Context, e entrant, f *serverGroup,
	loads map[dataset]*loadtest.Bench) (*participant, error) {
	own := *f
	own.name = e.name
	t := &participant{&own, e, loads}
	switch servers := f.addresses[e.speaks.flag]; {
	case e.proxied:
		if err := t.startProxies(ctx); err != nil {
			t.stopProxies()
			return nil, err
		}
	case e.role != "":
		own.connect = f.roleConnector(ctx, e.speaks, e.role)
	case e.connect != nil:
		own.connect = e.connect(servers)
	case e.ours() && servers != nil:
		own.connect = plainConnector(e.speaks, servers)
	}
	return t, nil
}

// startProxies starts the dc_client that is beside the entrant's dc_server, as often as the entrant asks for, and
// spreads the workers over these proxies.
func (t *participant) startProxies(ctx context.Context) error {
	var addresses []string
	for range t.entrant.proxies {
		free, err := procs.FreeAddresses(2)
		if err != nil {
			return err
		}
		proxy := &procs.Process{Name: "dc_client", Command: []string{
			filepath.Join(filepath.Dir(t.entrant.path), "dc_client"),
			"-server", "IP:" + strings.Join(t.addresses[nativeProtocol.flag], ",IP:"),
			"-listen", "IP:" + free[0], t.entrant.speaks.flag, "IP:" + free[1]}}
		proxy.Command = t.entrant.speaks.withListenFlag(proxy.Command)
		if err := proxy.Start(); err != nil {
			return err
		}
		t.proxies, addresses = append(t.proxies, proxy), append(addresses, free[1])
		t.connect = plainConnector(t.entrant.speaks, free[1:])
		if err := t.await(ctx); err != nil {
			return err
		}
	}
	t.connect = plainConnector(t.entrant.speaks, addresses)
	return nil
}

// stopProxies kills the participant's dc_client processes.
func (t *participant) stopProxies() {
	for _, p := range t.proxies {
		p.Kill()
	}
}
