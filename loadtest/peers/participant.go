package main

import (
	"context"
	"path/filepath"
	"strings"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/loadtest"
)

// A participant is an entrant whose servers are running. Its serverGroup connects in the entrant's protocol.
type participant struct {
	*serverGroup
	entrant entrant
	loads   map[dataset]*loadtest.Bench // the load generator of each dataset that has been preloaded
}

// newParticipant returns the participant for e, which uses the running servers of f. If e needs a dc_client,
// newParticipant starts it, and the caller must call stopProxy.
func newParticipant(ctx context.Context, e entrant, f *serverGroup,
	loads map[dataset]*loadtest.Bench) (*participant, error) {
	own := *f
	own.name = e.name
	t := &participant{&own, e, loads}
	switch servers := f.addresses[e.speaks.flag]; {
	case e.proxied:
		if err := t.startProxy(ctx); err != nil {
			t.stopProxy()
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

// startProxy starts the dc_client that is beside the entrant's dc_server, and directs the workers to it.
func (t *participant) startProxy(ctx context.Context) error {
	free, err := procs.FreeAddresses(2)
	if err != nil {
		return err
	}
	proxy := &procs.Process{Name: "dc_client", Command: []string{
		filepath.Join(filepath.Dir(t.entrant.path), "dc_client"),
		"-server", "IP:" + strings.Join(t.addresses[nativeProtocol.flag], ",IP:"),
		"-listen", "IP:" + free[0], t.entrant.speaks.flag, "IP:" + free[1]}}
	if err := proxy.Start(); err != nil {
		return err
	}
	t.proxy, t.connect = proxy, plainConnector(t.entrant.speaks, free[1:])
	return t.await(ctx)
}

// stopProxy kills the participant's dc_client, if it has one.
func (t *participant) stopProxy() {
	if t.proxy != nil {
		t.proxy.Kill()
	}
}
