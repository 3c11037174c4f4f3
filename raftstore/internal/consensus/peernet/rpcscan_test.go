package peernet

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

const scannedID = serverid.ID("n1/00000001")

// encoded returns req in the wire encoding of Raft's network transport.
func encoded(t testing.TB, kind byte, req any) []byte {
	t.Helper()
	b := bytes.NewBuffer([]byte{kind})
	h := new(codec.MsgpackHandle)
	h.TimeNotBuiltin = true
	testutil.OK(t, codec.NewEncoder(b, h).Encode(req))
	return b.Bytes()
}

// requests returns one encoded Raft request of each kind, by name.
func requests(t testing.TB) map[string][]byte {
	h := raft.RPCHeader{ProtocolVersion: 3, ID: []byte(scannedID), Addr: []byte(scannedID)}
	var entries []*raft.Log
	for i := range 300 {
		size := i
		if i%100 == 99 {
			size = i * 300 // Vary the size, to exercise every width of MessagePack length prefix.
		}
		entries = append(entries, &raft.Log{Index: uint64(i + 7), Term: 1 << 40, Data: make([]byte, size),
			Extensions: []byte("x"), AppendedAt: time.Now()})
	}
	snapshot := encoded(t, rpcInstallSnapshot, &raft.InstallSnapshotRequest{RPCHeader: h, SnapshotVersion: 1, Term: 3,
		Leader: []byte("x"), LastLogIndex: 9, Configuration: make([]byte, 500), Size: 70000})
	return map[string][]byte{
		"heartbeat": encoded(t, rpcAppendEntries, &raft.AppendEntriesRequest{RPCHeader: h, Term: 5}),
		"append": encoded(t, rpcAppendEntries, &raft.AppendEntriesRequest{RPCHeader: h, Term: 5, PrevLogEntry: 6,
			Entries: entries, LeaderCommitIndex: 1 << 33}),
		"vote": encoded(t, rpcRequestVote, &raft.RequestVoteRequest{RPCHeader: h, Term: 5,
			LeadershipTransfer: true}),
		"pre-vote": encoded(t, rpcRequestPreVote, &raft.RequestPreVoteRequest{RPCHeader: h, Term: 5}),
		"timeout":  encoded(t, rpcTimeoutNow, &raft.TimeoutNowRequest{RPCHeader: h}),
		"snapshot": append(snapshot, make([]byte, 70000)...),
	}
}

// TestScanRequests checks that the scanner accepts every kind of valid Raft request, however the bytes are split across
// reads.
func TestScanRequests(t *testing.T) {
	for name, b := range requests(t) {
		for _, piece := range []int{1, 2, 3, 100, 4096, len(b)} {
			s := newScanner(scannedID, roomFor(70000))
			for range 2 {
				for p := range slices.Chunk(b, piece) {
					if s.between() && len(p) == 0 {
						t.Fatal("empty piece")
					}
					if err := s.scan(p); err != nil {
						t.Fatalf("%s in pieces of %d: %v", name, piece, err)
					}
				}
				if !s.between() {
					t.Fatalf("%s in pieces of %d: the end was not found", name, piece)
				}
			}
		}
		s := newScanner(scannedID, roomFor(70000))
		for i, c := range b[:min(len(b)-1, 2000)] {
			if err := s.scan([]byte{c}); err != nil || s.between() {
				t.Fatalf("%s: after %d of %d bytes: %v, between %v", name, i+1, len(b), err, s.between())
			}
		}
	}
}

// header returns the start of an encoded Raft request: the kind, a map header for the given number of pairs, and the
// first pair, which is the sender's ID.
func header(kind byte, pairs byte) []byte {
	b := []byte{kind, 0x80 | pairs, 0xa2, 'I', 'D', 0xa0 | byte(len(scannedID))}
	return append(b, scannedID...)
}

func TestScanRefuses(t *testing.T) {
	other := bytes.Replace(requests(t)["vote"], []byte(scannedID), []byte("n2/00000001"), -1)
	for _, c := range []struct {
		name, why string
		bytes     []byte
	}{
		{"another ID", `has the ID "n2/00000001"`, other},
		{"no ID", "no ID", encoded(t, rpcRequestVote, &struct{ Term int }{5})},
		{"an empty ID", "wrong type", encoded(t, rpcRequestVote, &raft.RequestVoteRequest{Term: 5})},
		{"a number for an ID", "wrong type", []byte{0, 0x81, 0xa2, 'I', 'D', 5}},
		{"a list for an ID", "within", []byte{0, 0x81, 0xa2, 'I', 'D', 0x91}},
		{"an unknown kind", "kind", []byte{5}},
		{"a list", "not a MessagePack map", []byte{0, 0x91}},
		{"4 GiB announced", "limit", append(header(0, 2), 0xa4, 'T', 'e', 'r', 'm', 0xc6, 0xff, 0xff, 0xff, 0xff)},
		{"2^32 entries", "more than", append(header(0, 2), 0xa7, 'E', 'n', 't', 'r', 'i', 'e', 's', 0xdd, 0xff, 0xff,
			0xff, 0xff)},
		{"2^32 pairs", "more than", []byte{0, 0xdf, 0xff, 0xff, 0xff, 0xff}},
		{"many values", "more than", append(header(0, 2), append([]byte{0xa1, 'x', 0xdc, 0x40, 0},
			make([]byte, 1<<15)...)...)},
		{"depth", "within", append(header(0, 2), 0xa1, 'x', 0x91, 0x91, 0x91, 0x91)},
		{"a snapshot below nothing", "out of range", append(header(2, 2), 0xa4, 'S', 'i', 'z', 'e', 0xff)},
		{"a snapshot of a string", "wrong type", append(header(2, 2), 0xa4, 'S', 'i', 'z', 'e', 0xa1, 'x')},
		{"an unused byte", "unknown MessagePack type", append(header(0, 2), 0xa1, 'x', 0xc1)},
		{"a list for a field's name", "name", append(header(0, 2), 0x92, 'I', 'D')},
		{"a long field's name", "name", append(header(0, 2), 0xd9, 2, 'I', 'D')},
		{"an empty field's name", "name", append(header(0, 2), 0xa0)},
		{"a field's name that is no word", "name", append(header(0, 2), 0xa3, 'I', 'D', 0xff)},
	} {
		s := newScanner(scannedID, roomFor(1<<20))
		err := s.scan(c.bytes)
		if !errors.Is(err, errRPC) || !strings.Contains(err.Error(), c.why) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
	// Strings that are each within the size limit are rejected when their total exceeds it.
	s := newScanner(scannedID, roomFor(0))
	err := s.scan(header(0, 15))
	for i := 0; err == nil && i < 10; i++ {
		err = s.scan(append([]byte{0xa1, 'x', 0xc6, 0, 0x40, 0, 0}, make([]byte, 4<<20)...))
	}
	if !errors.Is(err, errRPC) || s.size > maxRPC {
		t.Errorf("after %d bytes: %v", s.size, err)
	}
}

var errNoRoom = errors.New("no room")

// roomFor returns a function that refuses snapshots of more than limit bytes.
func roomFor(limit int64) func(size int64) error {
	return func(size int64) error {
		if size > limit {
			return errNoRoom
		}
		return nil
	}
}

func TestSnapshotWithoutRoomIsNotMalformed(t *testing.T) {
	if err := newScanner(scannedID, roomFor(1000)).scan(requests(t)["snapshot"]); err != errNoRoom {
		t.Errorf("got %v, want %v", err, errNoRoom)
	}
}

// FuzzRequests checks that Raft's decoder agrees with the scanner on every accepted request: it ends at the same byte
// and has the same sender ID.
func FuzzRequests(f *testing.F) {
	for _, b := range requests(f) {
		f.Add(b[:min(len(b), 4000)])
	}
	// This seed spells the field name "ID" as an array of bytes. Raft's decoder accepts that as a string, so it could
	// hide a second sender ID from the scanner.
	f.Add(append(header(rpcRequestVote, 2), "\x92ID\xabn2/00000001"...))
	f.Add(append(header(rpcRequestVote, 2), "\xa9RPCHeader\x81\xa2ID\xabn2/00000001"...))
	f.Fuzz(func(t *testing.T, b []byte) {
		const most = 1000
		s := newScanner(scannedID, roomFor(most))
		end := 0
		for end < len(b) && s.scan(b[end:end+1]) == nil {
			if end++; s.between() || s.inSnapshot() {
				break
			}
		}
		if end == 0 || !s.between() && !s.inSnapshot() {
			return
		}
		r := bytes.NewReader(b[1:])
		var req raft.WithRPCHeader
		switch b[0] {
		case rpcAppendEntries:
			req = new(raft.AppendEntriesRequest)
		case rpcRequestVote:
			req = new(raft.RequestVoteRequest)
		case rpcRequestPreVote:
			req = new(raft.RequestPreVoteRequest)
		case rpcTimeoutNow:
			req = new(raft.TimeoutNowRequest)
		case rpcInstallSnapshot:
			req = new(raft.InstallSnapshotRequest)
		}
		if err := codec.NewDecoder(r, &codec.MsgpackHandle{}).Decode(req); err != nil {
			return
		}
		if id := req.GetRPCHeader().ID; string(id) != string(scannedID) {
			t.Errorf("the ID is %q", id)
		}
		if read := len(b) - r.Len(); read != end {
			t.Errorf("the decoder read %d bytes, the scanner %d", read, end)
		}
		if i, ok := req.(*raft.InstallSnapshotRequest); ok && (i.Size < 0 || i.Size > most || i.Size != s.skip) {
			t.Errorf("the snapshot has %d bytes, the scanner awaits %d", i.Size, s.skip)
		}
	})
}

var _ = fmt.Sprint
var _ net.Conn
var _ io.Reader
