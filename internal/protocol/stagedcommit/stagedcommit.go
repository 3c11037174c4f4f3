// Package stagedcommit defines how a transaction that exceeds one commit is applied atomically. The writer splits its
// parts into pieces, and stages each piece with a commit of its own. One more commit then applies all pieces.
//
//  1. A commit that starts with a part from [Stage] applies none of its other parts. The store keeps them in a
//     temporary record under that part's key. The record is like the owner of a staged tree; see package internalkey.
//  2. A store that cannot stage refuses such a commit with wire.OtherVersion, because the first part requires that its
//     record exists. A store that can stage never returns that error for it.
//  3. A commit whose first parts, after any that empty a database, are from [Apply] replaces each of those parts by the
//     staged parts, and deletes the temporary record. If a piece has gone, the commit fails with wire.OtherVersion.
//  4. Only unconditional changes of clients' flat records, and messages, can be staged; see [MayStage]. So a piece does
//     not depend on the state in which it was staged.
//  5. A piece expires, so that it does not outlive its writer. An unconditional erasure discards it earlier.
package stagedcommit

import (
	"crypto/rand"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/wire"
)

// keyPrefix starts the key of a piece's temporary record.
const keyPrefix = internalkey.StagingPrefix + "parts\x00"

// These constants limit one staged transaction. Other requests wait while a store applies it.
const (
	MaxBytes = 32 << 20 // the maximum total size of the keys and values
	MaxParts = 1 << 18
)

// MessagesDB is the database for the pieces of a transaction that only publishes messages. Every client that may
// publish may stage pieces there.
const MessagesDB = 0

// Stage returns the first part of a commit that stages a new piece in database db, for the time ttl.
func Stage(db uint8, ttl time.Duration) wire.Part {
	return wire.Part{Do: wire.DoStore, DB: db, Key: []byte(keyPrefix + rand.Text()),
		If: wire.Condition{If: wire.IfPresent}, Record: wire.Record{Timeout: ttl}}
}

// Apply returns the part that applies a piece. stage is the part that has staged it, and version that commit's result.
func Apply(stage *wire.Part, version uint64) wire.Part {
	p := Discard(stage)
	p.If = wire.Condition{If: wire.IfVersion, Version: version}
	return p
}

// Discard returns the part that deletes a piece without applying it. stage is the part that has staged it.
func Discard(stage *wire.Part) wire.Part {
	return wire.Part{Do: wire.DoErase, DB: stage.DB, Key: stage.Key}
}

// IsStage reports whether p has the form of a result of [Stage].
func IsStage(p *wire.Part) bool {
	return p.Do == wire.DoStore && p.If.If == wire.IfPresent && namesPiece(p) && p.Timeout > 0
}

// IsApply reports whether p has the form of a result of [Apply].
func IsApply(p *wire.Part) bool {
	return p.Do == wire.DoErase && p.If.If == wire.IfVersion && namesPiece(p)
}

// IsDiscard reports whether p has the form of a result of [Discard].
func IsDiscard(p *wire.Part) bool {
	return p.Do == wire.DoErase && p.If.If == wire.Always && namesPiece(p)
}

func namesPiece(p *wire.Part) bool {
	return len(p.Key) > len(keyPrefix) && string(p.Key[:len(keyPrefix)]) == keyPrefix
}

// MayStage reports whether p may be a part of a piece.
func MayStage(p *wire.Part) bool {
	isChange := p.Do == wire.DoStore || p.Do == wire.DoErase
	isClientRecord := !codec.IsPageDB(p.DB) && !internalkey.IsReserved(p.Key)
	dependsOnState := p.If.If != wire.Always || p.KeepExpiry || p.Tree != 0
	return !dependsOnState && (p.Do == wire.DoPublish || isChange && isClientRecord)
}
