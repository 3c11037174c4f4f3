package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/delaynet"
	"github.com/distcache/distcache/internal/test/procs"
)

// A serverGroup is the set of running server processes of one contestant.
type serverGroup struct {
	contestant
	network *delaynet.Network
	name    string
	dir     string
	strace  string           // path of strace if the servers run under it, otherwise ""
	proxies []*procs.Process // the dc_client processes in front of the servers
	usage   func(*serverGroup) (usage, error)
}

// startServers starts the servers of e in dir, which must be empty, and waits until they are ready.
func startServers(ctx context.Context, e entrant, dir, strace string) (*serverGroup, error) {
	n := delaynet.New(e.delay)
	c, err := e.new(n, e.path, dir)
	if err != nil {
		n.Close()
		return nil, err
	}
	f := &serverGroup{contestant: c, network: n, name: e.name, dir: dir, strace: strace, usage: readUsage}
	for _, p := range f.servers {
		p.Command = e.speaks.withListenFlag(p.Command)
		if e.rules > 0 || e.speaks.password != "" {
			p.Command = append(p.Command, "-listener-name", clientName)
		}
		if strace != "" {
			p.Command = append(f.tracer(p.Name), p.Command...)
		}
		if err = os.Mkdir(filepath.Join(dir, p.Name), 0o700); err == nil {
			err = p.Start()
		}
		if err != nil {
			break
		}
	}
	if err == nil {
		err = f.await(ctx)
	}
	if err == nil && e.rules > 0 {
		err = f.setRules(ctx, e.rules)
	}
	if err == nil && e.speaks.password != "" {
		err = f.changeAccess(ctx, passwordRequests)
	}
	if err != nil {
		f.stop()
		return nil, err
	}
	return f, nil
}

// await waits until the servers are ready.
func (f *serverGroup) await(ctx context.Context) error {
	ready := f.ready
	if ready == nil {
		ready = f.askAll
	}
	return f.poll(ctx, 50*time.Millisecond, ready)
}

// poll calls ready once per period until it returns nil. It fails if a server exits, or after readyTimeout.
func (f *serverGroup) poll(ctx context.Context, period time.Duration, ready func(context.Context) error) error {
	late := time.After(readyTimeout)
	again := time.NewTicker(period)
	defer again.Stop()
	for {
		try, cancel := context.WithTimeout(ctx, requestTimeout)
		err := ready(try)
		cancel()
		if err == nil {
			return nil
		}
		if dead := f.check(); dead != nil {
			return dead
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			return ctx.Err()
		case <-late:
			return fmt.Errorf("%s did not become ready within %v: %w; log of the first node:\n%s",
				f.name, readyTimeout, err, f.servers[0].Log())
		}
	}
}

// check returns an error if any server has exited unexpectedly.
func (f *serverGroup) check() error {
	for _, p := range f.servers {
		if err := p.Died(); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
	}
	return nil
}

// stop kills the servers. A clean shutdown is unnecessary, because their files are discarded.
func (f *serverGroup) stop() {
	for _, p := range f.servers {
		p.Kill()
	}
	f.network.Close()
}
