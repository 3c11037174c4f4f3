package peerrpc

import (
	"errors"
	"fmt"
	"strings"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/wire"
)

// What nodes say to each other on a connection of wire frames of wire.ClassPeer. Integers are big-endian.
//
//	op           request                                                       answer, after its code
//	OpWrite      operations, as package entry has them, for one log entry      of each: u8 status, u64 version
//	OpRead       term proof, query                                             what was found
//	OpTerm       nothing                                                       u64 term
//	OpIndex      term proof, [wantLevel, [wantHash]]                           u64 index, u64 log time, [u8 level,
//	                                                                           [u64 running hash]]
//	OpHello      JSON hello                                                    JSON hello
//	OpJoin…      JSON                                                          JSON
//	OpGranted…   JSON                                                          JSON
//	OpClock      replica.ClockRequest, or nothing                             replica.ClockResponse
//	OpReadAll    term proof, query about records                                 what was found
//	OpCompare    JSON, see package divergence                                  JSON
//
// A connection says which node it is for (see peernet): whoever else is there now does not answer. Only OpHello and
// OpJoin, from a node that knows addresses and no IDs, are sent to whichever node is there.
//
// Nodes of the first release close the connection at a request that they don't know, and later ones answer with
// CodeUnknown. So a new request waits for its level: see package level.
//
// Times are in ms since 1970. The code is a wire.Status, or one of those below.
const (
	OpWrite wire.Op = wire.Op(wire.ClassPeer)<<8 + iota
	OpRead
	OpTerm
	OpIndex
	OpHello
	OpJoin
	OpMove
	OpDrop
	OpTransfer
	OpMember
	OpBootstrap
	OpClock
	OpGranted
	OpReadAll // from level.KeyspaceFirst on
	OpCompare // from level.RunningHash on

	opCount = iota
)

// wantLevel is an optional byte of an OpIndex request. It asks the leader to add the cluster's level to the
// response. It needs no level of its own: a leader that does not know the byte ignores it, and omits the level.
const wantLevel = 1

// wantHash may follow wantLevel. It asks the leader to add its running hash, if it has one.
const wantHash = 2

// Codes of answers that are no statuses of the protocol.
const (
	CodeRetry   = 200 // this node does not lead: ask again, under the same identity
	CodeRefused = 201 // with the reason as text
	CodeFailed  = 202 // with the reason as text
	CodeSeal    = 204 // refused, with the reason as text: the seal keys do not fit
	CodeFull    = 205 // the disks are nearly full: it was not carried out
	CodeBusy    = 206 // as CodeRetry, but it would have to wait for very long
	CodeLost    = 203 // as CodeRetry, but this node has lost leadership midway: it may have been carried out
	CodeUnknown = 207 // with the reason as text: a later version may know the request
)

// maxPayload holds the largest operation, and the values that are found together.
const maxPayload = entry.MaxChange + wire.MaxFrameData

var (
	requests  = wire.Rules{Class: wire.ClassPeer, Ops: opCount, MaxPayload: maxPayload, Later: true}
	Responses = wire.Rules{Response: true, Class: wire.ClassPeer, Ops: opCount, MaxPayload: maxPayload}
)

// codeOf is how another node is told an error: a code, and the reason as text where the code has one.
func codeOf(err error) (code byte, reason []byte) {
	status, ok := err.(wire.Status)
	switch {
	case ok:
		return byte(status), nil
	case errors.Is(err, batch.ErrOutcomeUnknown):
		return CodeLost, nil
	case errors.Is(err, batch.ErrBusy):
		return CodeBusy, nil
	case errors.Is(err, batch.ErrRetry):
		return CodeRetry, nil
	case errors.Is(err, batch.ErrFull):
		return CodeFull, nil
	case errors.Is(err, errs.ErrOtherSeal):
		return CodeSeal, []byte(strings.TrimPrefix(errs.Reason(err), errs.ErrOtherSeal.Error()+": "))
	case errors.Is(err, errs.ErrRefused):
		return CodeRefused, []byte(errs.Reason(err))
	}
	return CodeFailed, []byte(err.Error())
}

// errorOf is the error that a node has told, nil for OK.
func errorOf(from peernet.Peer, code byte, reason []byte) error {
	switch code {
	case CodeLost:
		return batch.ErrOutcomeUnknown
	case CodeBusy:
		return batch.ErrBusy
	case CodeRetry:
		return batch.ErrRetry
	case CodeFull:
		return batch.ErrFull
	case CodeSeal:
		return errs.OtherSeal(string(reason))
	case CodeRefused:
		return fmt.Errorf("%w: %s", errs.ErrRefused, reason)
	}
	if code < CodeRetry {
		return wire.Status(code).Err()
	}
	return fmt.Errorf("node at %s: %s", from.Address, reason)
}
