package tickets

import (
	"crypto/sha256"
	"fmt"
	"os"
)

// This file records which ticket keys the TLS servers have loaded. After the reload commands succeed, the agent writes
// a digest of the key files to a file next to them. If the agent finds no matching digest at startup, the servers may
// still have older keys, so it runs the reload commands again.

// digestSuffix is appended to a target's file name to name the file that records which keys the server has loaded.
const digestSuffix = ".loaded"

// digest returns the SHA-256 digest of the target's current key files, in hex. Unreadable files count as empty.
func (a *Agent) digest(t *Target) []byte {
	now, sum := a.opts.now(), sha256.New()
	// Only the names of the key files are needed here, so any ticket keys will do: use the local keys.
	for _, c := range t.Format.render(a.findSet(t.Set).localRing(now), now) {
		data, _ := os.ReadFile(t.File + c.suffix)
		sum.Write(data)
	}
	return fmt.Appendf(nil, "%x\n", sum.Sum(nil))
}

// loaded reports whether the reload commands have succeeded since the target's key files last changed.
func (a *Agent) loaded(t *Target) bool {
	stamp, err := os.ReadFile(t.File + digestSuffix)
	return err == nil && string(stamp) == string(a.digest(t))
}

// markLoaded records on disk that the reload commands have succeeded with the current key files.
func (a *Agent) markLoaded() {
	for i := range a.opts.Targets {
		t := &a.opts.Targets[i]
		if err := replaceFile(t.File+digestSuffix, a.digest(t), a.opts.Owner); err != nil {
			a.opts.Logger.Warn("cannot record that the ticket keys were loaded; the reload commands will run "+
				"again at the next start", "error", err)
		}
	}
}
