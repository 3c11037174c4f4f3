package tickets

import (
	"crypto/sha256"
	"fmt"
	"os"
)

// After the reload commands succeed, an agent writes a digest of each target's key files to a file next to them. An
// agent that finds no matching digest at startup runs the commands, because in the previous run they either failed or
// were never run after the keys were written.

// digestSuffix is appended to a target's file name to name the file that records which keys the server has loaded.
const digestSuffix = ".loaded"

// digest returns the SHA-256 digest of the target's current key files, in hex. Unreadable files count as empty.
func (a *Agent) digest(t *Target) []byte {
	now, sum := a.opts.now(), sha256.New()
	// Render the key files from the local keys, only to learn the names of the files.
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
			a.opts.Logger.Warn("cannot record that the servers have loaded their ticket keys: the commands will run "+
				"again at the next start", "error", err)
		}
	}
}
