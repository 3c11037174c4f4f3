package tickets

import (
	"crypto/sha256"
	"fmt"
	"os"
)

// After the commands have succeeded, an agent writes a digest of each target's files to a stamp file next to them. An
// agent that starts and finds no matching stamp runs the commands: its predecessor has failed to run them, or was
// stopped after it wrote the keys.

// digestSuffix is appended to the name of a target's file to name its stamp file.
const digestSuffix = ".loaded"

// stamp returns the digest of the target's files as they are now. Unreadable files count as empty.
func (a *Agent) digest(t *Target) []byte {
	now, sum := a.opts.now(), sha256.New()
	for _, c := range t.Format.render(a.findSet(t.Set).localRing(now), now) { // for the names only
		data, _ := os.ReadFile(t.File + c.suffix)
		sum.Write(data)
	}
	return fmt.Appendf(nil, "%x\n", sum.Sum(nil))
}

// loaded reports whether the commands have succeeded since the target's files last changed.
func (a *Agent) loaded(t *Target) bool {
	stamp, err := os.ReadFile(t.File + digestSuffix)
	return err == nil && string(stamp) == string(a.digest(t))
}

// markLoaded records that the commands have succeeded with the current files.
func (a *Agent) markLoaded() {
	for i := range a.opts.Targets {
		t := &a.opts.Targets[i]
		if err := replaceFile(t.File+digestSuffix, a.digest(t), a.opts.Owner); err != nil {
			a.opts.Logger.Warn("cannot record that the servers have loaded their ticket keys: the commands will run "+
				"again at the next start", "error", err)
		}
	}
}
