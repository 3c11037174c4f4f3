package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"text/tabwriter"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/raftstore/offline"
)

func sealKeyCommand() *command {
	return &command{
		name:     "seal-key",
		operands: "FILE [-add | -merge OTHER | -drop RING | -show]",
		summary:  "create or change the key file for encryption at rest (offline)",
		about: `Creates a key file for dc_server's -seal flag. Copy the file to all nodes over a secure channel. The
nodes then seal (encrypt) session data wherever they store or send it.

Time is divided into epochs, and each session is encrypted with the key of the epoch in which it
expires. When an epoch ends, the nodes erase its key. Someone who steals the disks and the key file
can therefore read live data, but nothing that expired in an earlier epoch.

To rotate keys, use -add, which adds a new key ring to FILE, and send SIGHUP to each dc_server. Once
all nodes have the new ring, they use it for new sessions and re-encrypt the records. -drop RING
removes a ring. First wait until "dc_admin status" shows that older rings are not needed: a running
node writes a needed ring back, but a node that starts without it cannot read the ring's data.

-merge OTHER copies the rings of the key file OTHER into FILE. Use it if stored data or a backup
needs a ring that FILE lacks.

-show lists the rings and their fingerprints, which must match on all nodes.

Keep a copy of the file away from the nodes' disks. If all copies are lost, the sealed data is lost
too, because a new key cannot decrypt it. Other data is not affected.`,
		flags:   sealKeyFlags,
		ignores: connectionFlags("timeout"),
		run:     sealKey,
	}
}

type ringOptions struct {
	epoch time.Duration
	add   bool
	merge string
	drop  string
	show  bool
}

func sealKeyFlags(set *config.Set, o *options) {
	set.Bool(&o.add, "add", "add a new key ring to the file")
	set.String(&o.merge, "merge", "OTHER", "the path of a key file", "copy the key rings of OTHER into the file")
	set.String(&o.drop, "drop", "RING", "the ID of a ring", "remove a key ring from the file")
	set.Bool(&o.show, "show", "list the key rings in the file without changing it")

	createsRing := func([]string) bool { return !o.show && o.merge == "" && o.drop == "" }
	set.Scope(config.Scope{Name: "a new key file or key ring", Matches: createsRing})
	o.epoch = time.Hour
	set.Duration(&o.epoch, "epoch", "the length of a key epoch, 1m to 24h")
}

func sealKey(_ context.Context, c *call) error {
	if len(c.operands) != 1 {
		return config.Usagef(`"seal-key" takes one file`)
	}
	path, asked := c.operands[0], 0
	for _, is := range []bool{c.add, c.show, c.merge != "", c.drop != ""} {
		if is {
			asked++
		}
	}
	if asked > 1 {
		return config.Usagef(`"seal-key" takes one of -add, -merge, -drop and -show`)
	}
	var err error
	switch {
	case c.show:
	case c.drop != "":
		err = offline.DropSealRing(path, c.drop)
	case c.merge != "":
		err = offline.MergeSealKey(path, c.merge)
	case c.add:
		_, err = offline.AddSealRing(path, c.epoch)
	default:
		_, err = offline.CreateSealKey(path, c.epoch)
		if errors.Is(err, os.ErrExist) {
			return config.Hint(err, "Use -add to add a new key ring to it.")
		}
	}
	if err != nil {
		return err
	}
	return c.showRings(path)
}

// A sealRing is one entry in the JSON output of "dc_admin seal-key". It describes a key ring, which is one generation
// of the keys that encrypt stored data.
type sealRing struct {
	Ring        string    `json:"ring"`
	Fingerprint string    `json:"fingerprint"`
	Epoch       float64   `json:"epoch_seconds"`
	Until       time.Time `json:"epoch_ends"`
	// Seals is true if the node uses this generation of keys to encrypt newly stored sessions.
	Seals bool `json:"seals"`
}

func (c *call) showRings(path string) error {
	rings, err := offline.ShowSealKey(path)
	if err != nil {
		return err
	}
	list := []sealRing{}
	for i, r := range rings {
		list = append(list, sealRing{r.ID, r.Fingerprint, r.Epoch.Seconds(), r.Until, i == len(rings)-1})
	}
	if c.json {
		return c.printJSON(list)
	}
	tw := tabwriter.NewWriter(c.out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(tw, "RING\tFINGERPRINT\tEPOCH\tUNTIL\t")
	for _, r := range list {
		what := "decrypts only"
		switch {
		case r.Seals && len(list) > 1:
			what = "seals once all nodes have it"
		case r.Seals:
			what = "seals"
		}
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\n", r.Ring, r.Fingerprint, time.Duration(r.Epoch)*time.Second,
			r.Until.Format(time.RFC3339), what)
	}
	return tw.Flush()
}
