package access

import (
	"github.com/distcache/distcache/internal/protocol/stagedcommit"
	"github.com/distcache/distcache/wire"
)

// MayStageMessages reports whether the part p is allowed because the client may publish messages. Such a client may
// have no database, but needs one for the pieces of a large transaction; see package stagedcommit. isFirst says whether
// p is the first part of its commit.
//
// This gives the client no access to that database:
//
//   - Only a commit's first part stages a piece. Anywhere else, the same part would store a record, and is not allowed.
//   - The other parts of that commit, which become the piece, are checked as usual.
//   - Only the client that has staged a piece can apply it, and a piece's key cannot be guessed.
func (r *Rights) MayStageMessages(p *wire.Part, isFirst bool) bool {
	if p.DB != stagedcommit.MessagesDB || len(p.Notifications) > 0 {
		return false
	}
	handlesPiece := isFirst && stagedcommit.IsStage(p) || stagedcommit.IsApply(p) || stagedcommit.IsDiscard(p)
	return handlesPiece && (r.Unrestricted() || len(r.grants[Write].channels)+len(r.privateRules) > 0)
}
