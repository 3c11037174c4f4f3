package sealer

import "github.com/distcache/distcache/raftstore/internal/base/errs"

// CheckPlainRestore returns an error if this node awaits its key, and so must not restore items in plaintext.
func (s *Sealer) CheckPlainRestore() error {
	if why := s.describeAwaitedKey(); why != "" {
		return errs.Refuse("the backup would be stored in plaintext, and nothing was changed; %s", why)
	}
	return nil
}
