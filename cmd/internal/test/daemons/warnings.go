package daemons

import (
	"context"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
)

// ClientWarnings returns the warnings that the running servers have about their clients, and those of their proxies.
func (c Cluster) ClientWarnings(ctx context.Context) (found []loadstats.Problem, err error) {
	for _, s := range c {
		if !s.Running() {
			continue
		}
		status, err := s.Status(ctx)
		if err != nil {
			return nil, err
		}
		if status.Recent != nil {
			found = append(found, admin.ClientWarnings(admin.Stats(status.Recent).Warnings)...)
		}
	}
	return found, nil
}
