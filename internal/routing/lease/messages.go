package lease

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/distcache/distcache/internal/data/dblist"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire/store"
)

// This file has the messages of the protocol. All integers are big-endian.

const (
	// OpLease is the long poll. Its request is a Poll. Its response is the status OK and a Renewal, or another status.
	OpLease = codec.OpWatch + 5
	// StateOps is the number of operations in wire.ClassState that a server announces if it supports OpLease.
	StateOps = int(OpLease&0xff) + 1

	// Farewell is the value of Poll.Acked with which a holder says that it has emptied its cache for good. The response
	// is NotOK.
	Farewell = math.MaxUint64

	// Hold is a flag of a READ. It asks for grants to the holder that has last polled on the same connection. The
	// server may then append Grants to its response.
	Hold store.How = 0x10
)

// A Poll acknowledges recalls, renews the lease, and waits for the next recall.
type Poll struct {
	Holder uint64        // u64; 0 asks for a new ID
	Acked  uint64        // u64; the field Last of the latest Renewal for Holder
	Wait   time.Duration // u16, in milliseconds; how long to wait for a recall
	Renew  bool          // u8; a poll that only acknowledges spares the leader its quorum check
}

const pollSize = 19

// Append appends the encoding of p to dst.
func (p Poll) Append(dst []byte) []byte {
	dst = appendNumbers(dst, p.Holder, p.Acked)
	dst = binary.BigEndian.AppendUint16(dst, uint16(p.Wait.Milliseconds()))
	return appendBool(dst, p.Renew)
}

// ParsePoll decodes a Poll, and reports whether b is long enough. It limits the wait to MaxWait.
func ParsePoll(b []byte) (p Poll, ok bool) {
	if len(b) < pollSize {
		return p, false
	}
	wait := time.Duration(binary.BigEndian.Uint16(b[16:])) * time.Millisecond
	return Poll{Holder: number(b, 0), Acked: number(b, 1), Wait: min(wait, MaxWait), Renew: b[18] == 1}, true
}

// A Renewal is the response to a Poll.
type Renewal struct {
	Holder    uint64     // u64; if it differs from the poll's, all earlier grants are void
	Databases dblist.Set // u64; the cached databases that the holder may use
	Time      uint64     // u64; the log time at the poll's arrival, in milliseconds
	Last      uint64     // u64; the number of recalls since the holder has got its ID
	// Delay is for how long writes have waited for the holder since the previous Renewal, in total.
	Delay time.Duration // u64, in nanoseconds
	// Penalty is not 0 if the holder has been late since the previous Renewal. It then gets no lease for so long.
	Penalty time.Duration // u64, in nanoseconds
	Renewed bool          // u8; whether a new lease has begun when the poll was sent
	Recalls []ID          // u64 each; all recalls after Poll.Acked
}

const renewalSize = 6*8 + 1 // without the recalls

// Append appends the encoding of r to dst.
func (r *Renewal) Append(dst []byte) []byte {
	dst = appendNumbers(dst, r.Holder, uint64(r.Databases), r.Time, r.Last, uint64(r.Delay), uint64(r.Penalty))
	dst = appendBool(dst, r.Renewed)
	for _, id := range r.Recalls {
		dst = appendNumbers(dst, uint64(id))
	}
	return dst
}

// ParseRenewal decodes a Renewal, and reports whether b has a valid length.
func ParseRenewal(b []byte) (r Renewal, ok bool) {
	if len(b) < renewalSize || (len(b)-renewalSize)%8 != 0 {
		return r, false
	}
	r = Renewal{Holder: number(b, 0), Databases: dblist.Set(number(b, 1)), Time: number(b, 2), Last: number(b, 3),
		Delay: time.Duration(number(b, 4)), Penalty: time.Duration(number(b, 5)), Renewed: b[renewalSize-1] == 1}
	for b = b[renewalSize:]; len(b) > 0; b = b[8:] {
		r.Recalls = append(r.Recalls, ID(number(b, 0)))
	}
	return r, true
}

// Grants follow the records in the response to a READ with the flag Hold. The zero value grants nothing.
type Grants struct {
	Holder  uint64 // u64
	Time    uint64 // u64; the log time before the read, in milliseconds
	Granted []bool // u8 per record
}

const grantsSize = 2 * 8 // without the records

// Append appends the encoding of g to dst.
func (g *Grants) Append(dst []byte) []byte {
	dst = appendNumbers(dst, g.Holder, g.Time)
	for _, granted := range g.Granted {
		dst = appendBool(dst, granted)
	}
	return dst
}

// ParseGrants decodes the Grants for the given number of records. It returns the zero value if b has another length.
func ParseGrants(b []byte, records int) Grants {
	if len(b) != grantsSize+records {
		return Grants{}
	}
	g := Grants{Holder: number(b, 0), Time: number(b, 1), Granted: make([]bool, records)}
	for i := range g.Granted {
		g.Granted[i] = b[grantsSize+i] == 1
	}
	return g
}

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.BigEndian.AppendUint64(dst, n)
	}
	return dst
}

func appendBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// number returns the i-th u64 of b.
func number(b []byte, i int) uint64 { return binary.BigEndian.Uint64(b[8*i:]) }
