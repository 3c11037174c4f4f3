package main

import (
	"context"
	"fmt"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/loadtest"
	"github.com/distcache/distcache/wire"
)

// failover shows that nothing is lost when the leader is killed, nor when all nodes are.
func failover(d *demo) (err error) {
	if d.nodes, err = procs.NewCluster(d.config(), 3); err != nil {
		return err
	}
	leader, err := d.start()
	if err != nil {
		return err
	}
	var addresses []wire.Address
	var names []string
	for _, n := range d.nodes {
		addresses, names = append(addresses, n.Listen), append(names, n.Listen.String())
	}
	err = d.storeAndRead("a session's id, 32 bytes of it..", "what the TLS server wants back", names...)
	if err != nil {
		return err
	}
	ledger, err := loadtest.NewLedger(loadtest.LedgerConfig{Addresses: addresses})
	if err != nil {
		return err
	}
	if err := d.killUnderLoad(leader, ledger); err != nil {
		return err
	}
	if err := d.verify(ledger); err != nil {
		return err
	}
	d.killAll()
	d.say("kill -9 of all three")
	if _, err := d.start(); err != nil {
		return err
	}
	return d.verify(ledger)
}

// killUnderLoad kills the leader while clients write, and starts it again.
func (d *demo) killUnderLoad(leader *procs.Server, ledger *loadtest.Ledger) error {
	ctx, stop := context.WithCancel(d.ctx)
	defer stop()
	done := make(chan error, 1)
	go func() { done <- ledger.Run(ctx) }()

	d.say("12 clients add, read and remove sessions through all three nodes")
	if err := d.progress(ledger, 3000); err != nil {
		return err
	}
	ledger.ResetGap()
	leader.Kill()
	d.say("kill -9 %s, the leader", leader.Name)
	if _, err := d.leader(); err != nil {
		return err
	}
	if err := d.progress(ledger, 1000); err != nil {
		return err
	}
	d.say("%d ms passed without an answer", ledger.LongestGap().Milliseconds())
	if err := leader.Start(); err != nil {
		return err
	}
	d.say("started %s again, the load going on", leader.Name)
	if err := d.progress(ledger, 1000); err != nil {
		return err
	}
	stop()
	if err := <-done; err != nil {
		return err
	}
	c := ledger.Counts()
	d.say("load ended: %d sessions acknowledged, %d removals; the fate of %d requests is unknown",
		c.Added, c.Removed, c.Unknown)
	return nil
}

// progress waits until that many more sessions have been acknowledged.
func (d *demo) progress(ledger *loadtest.Ledger, more uint64) error {
	t := time.NewTicker(20 * time.Millisecond)
	defer t.Stop()
	for until := ledger.Counts().Added + more; ledger.Counts().Added < until; {
		select {
		case <-d.ctx.Done():
			return fmt.Errorf("the load stands still at %d sessions: %w", ledger.Counts().Added, d.ctx.Err())
		case <-t.C:
		}
	}
	return nil
}

// verify asks every node about every session.
func (d *demo) verify(ledger *loadtest.Ledger) error {
	for _, n := range d.nodes {
		if err := ledger.Verify(d.ctx, n.Listen); err != nil {
			return fmt.Errorf("through %s: %w", n.Name, err)
		}
		d.say("through %s, every session is as it was acknowledged", n.Name)
	}
	return nil
}
