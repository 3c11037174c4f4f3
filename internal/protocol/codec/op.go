package codec

import (
	"strings"

	"github.com/distcache/distcache/wire"
)

// ClassPeer contains the operations that cluster nodes send each other on their peer ports. It is an extension of
// the original protocol, and listeners for clients reject it. Package raftstore defines its operations.
const ClassPeer wire.Class = 0x70

// Package internal/routing/forward defines these operations, and exports them as OpExecute and OpSettle.
const (
	opExecute = OpWatch + 1
	opSettle  = OpWatch + 2
)

const (
	// UserOps is the number of operations in ClassUser.
	UserOps = 4
	// ClientOps is the number of basic operations: ADD, GET, REMOVE, HAVE, LOAD, STORE, ERASE and CLEAR.
	ClientOps = UserOps + StateOps
)

// IsWrite reports whether the operation modifies sessions or records.
func IsWrite(o wire.Op) bool {
	switch o {
	case wire.OpAdd, wire.OpRemove, OpStore, OpErase, OpClear, OpChange, opExecute, opSettle:
		return true
	}
	return false
}

// OpIndex returns the position of o in an array that has one element per operation. The operations from ADD to CLEAR
// have the positions 0 to ClientOps-1. All other operations share the position ClientOps.
func OpIndex(o wire.Op) int {
	if o.Class() > wire.ClassState || o&0xff >= UserOps {
		return ClientOps
	}
	return int(o.Class())*UserOps + int(o&0xff)
}

// OpAt returns the operation with the given index. It is the inverse of [OpIndex].
func OpAt(index int) wire.Op { return wire.Op(index/UserOps)<<8 + wire.Op(index%UserOps) }

// OpNamed returns the operation with the given case-insensitive name, such as "add". It knows only the first
// [ClientOps] operations, ADD through CLEAR.
func OpNamed(name string) (op wire.Op, known bool) {
	for i := range ClientOps {
		if strings.EqualFold(name, OpAt(i).String()) {
			return OpAt(i), true
		}
	}
	return 0, false
}
