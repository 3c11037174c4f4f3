package testcluster

import (
	"os"
	"path/filepath"

	"github.com/distcache/distcache/raftstore"
)

// AddRecorded adds the nodes n1, n2 and n3 of a recorded cluster that was unpacked in dir; see package recorded. The
// nodes get new addresses, and change then modifies their configurations. AddRecorded does not start them. It calls
// [ChangesAddresses].
func (c *Cluster) AddRecorded(dir string, change func(*raftstore.Config)) {
	ChangesAddresses(c.t)
	var members []raftstore.Node
	for _, name := range []string{"n1", "n2", "n3"} {
		members = append(members, raftstore.Node{Name: name, Address: FreeAddress(c.t)})
	}
	for _, m := range members {
		c.Add(m.Name, func(cfg *raftstore.Config) {
			cfg.Dir, cfg.Peer, cfg.Cluster = filepath.Join(dir, m.Name), m.Address, members
			if exists(filepath.Join(cfg.Dir, "wal")) {
				cfg.RaftLog = raftstore.LogWAL
			}
			if key := filepath.Join(dir, "key-"+m.Name); exists(key) {
				cfg.Seal = key
			}
			change(cfg)
		})
	}
	c.t.Cleanup(func() { c.Stop() }) // Stop the nodes before dir is removed.
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
