package main

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/internal/app/admin/web"
	"github.com/distcache/distcache/internal/app/healthz"
	"github.com/distcache/distcache/internal/app/metrics"
)

const (
	// aliveProbeTimeout bounds the read with which alive probes the store. It need not be answered in this time.
	aliveProbeTimeout = 100 * time.Millisecond
	// readyProbeTimeout is how long a node may take to have what its leader had when it was asked.
	readyProbeTimeout = time.Second
)

// probeID is the id of no client's session, which health checks read.
var probeID = []byte("distcache health probe")

// observe registers the metrics, and adds them, the health checks and the page to the admin listener.
func (s *service) observe(reg *prometheus.Registry) {
	s.back.register(reg)
	if source := s.opts.tls.Source(); source != nil {
		metrics.AddCertificate(reg, source.DaysLeft, source.LifetimeDays)
	}
	s.admin.Handle("GET /metrics", metrics.Handler(reg))
	s.sampler = metrics.NewSampler(reg, s.back.setRecent, s.clients.Callers)
	s.admin.Handle("GET /v1/figures", s.sampler)
	web.Handle(s.admin)
	healthz.Handle(s.admin, s.alive, s.ready)
}

// alive is nil when nothing hangs. A node without a leader is alive: a restart would not help.
func (s *service) alive(ctx context.Context) error {
	s.back.node.Status()
	ctx, cancel := context.WithTimeout(ctx, aliveProbeTimeout)
	defer cancel()
	_ = s.back.store.Have(ctx, probeID)
	return nil
}

// ready is nil when this node can answer clients: its cluster has a leader, and the node has what the leader had when
// that was asked. With a disk that is nearly full it serves reads all the same.
func (s *service) ready(ctx context.Context) error {
	if s.Stopping() {
		return errors.New("stopping")
	}
	ctx, cancel := context.WithTimeout(ctx, readyProbeTimeout)
	defer cancel()
	if err := s.back.ready(ctx); err != nil {
		return err
	}
	st := s.back.node.Status()
	if trouble := cmp.Or(st.DiskTrouble, st.DiskSlow); trouble != "" {
		return healthz.Remark(trouble)
	}
	return nil
}
