package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/raftstore"
)

// runningNodeTimeout is how long -check waits for the status of a running node.
const runningNodeTimeout = 2 * time.Second

// checkRunningStore looks for reasons why the store of the node that is running, if any, would refuse writes after an
// upgrade or a restart with these settings.
func (o *options) checkRunningStore(ctx context.Context, log *slog.Logger) error {
	for _, at := range o.admin {
		if at.Network() != "unix" {
			continue
		}
		client := admin.NewClient(at.Dial)
		ctx, cancel := context.WithTimeout(ctx, runningNodeTimeout)
		status, err := client.Status(ctx)
		cancel()
		client.Close()
		if err == nil {
			warnOfUndecryptableData(status, log)
			o.warnOfSmallMember(status, log)
			return o.checkStoreFits(status, log)
		}
	}
	return nil
}

// warnOfUndecryptableData logs a warning if the node with the status s cannot decrypt some of its data. That is no
// error, because the restart may bring the right key file.
func warnOfUndecryptableData(s raftstore.Status, log *slog.Logger) {
	if s.Undecryptable > 0 {
		log.Warn("the running node cannot decrypt some of its data, and a node that can decrypt none refuses writes; "+
			"deliver the right -seal file, or flush those data", "items", s.Undecryptable)
	}
}
