package state

import (
	"slices"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/protocol/stagedcommit"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

// A testPiece is the first part of an operation that stages a piece.
type testPiece struct{ wire.Part }

func newTestPiece() *testPiece { return &testPiece{stagedcommit.Stage(0, time.Minute)} }

// stage returns the operation that stages parts as the piece p.
func (p *testPiece) stage(parts ...entry.Part) entry.Op {
	return changeOf(append([]entry.Part{{Part: p.Part}}, parts...)...)
}

// apply returns the part that applies p, which m has staged.
func (p *testPiece) apply(m *Machine) entry.Part {
	s := m.c.spaces[Records]
	return entry.Part{Part: stagedcommit.Apply(&p.Part, versionOf(s.index.at(s.index.find(p.Key)).seq))}
}

func hasRecord(t *testing.T, m *Machine, key string) bool {
	t.Helper()
	_, found, err := m.Get(Records, []byte(key), 0)
	testutil.OK(t, err)
	return found
}

// stageLogin returns a machine on which the given client has staged a piece that stores the record "login".
func stageLogin(t *testing.T, client string) (*Machine, entry.Header, *testPiece) {
	m, h, p := newMachine(t, manualFlush), entry.Header{Stamp: 1, Version: level.StagedCommits}, newTestPiece()
	wantStatus(t, m, h, by(client, p.stage(partOf(wire.DoStore, "login", []byte("in"), time.Hour))), wire.OK)
	return m, h, p
}

// TestPieceSurvivesRestartAndSnapshot checks that a replica that has loaded a piece from a file applies it like the
// replica that has staged it.
func TestPieceSurvivesRestartAndSnapshot(t *testing.T) {
	for name, load := range map[string]func(*testing.T, *Machine) *Machine{
		"flush":    func(t *testing.T, m *Machine) *Machine { flush(t, m); return m },
		"restart":  func(t *testing.T, m *Machine) *Machine { return reopen(t, m) },
		"snapshot": viaSnapshot,
	} {
		t.Run(name, func(t *testing.T) {
			m, h, p := stageLogin(t, "web")
			m = load(t, m)
			unfinished := m.Unfinished()
			if hasRecord(t, m, "login") || hasRecord(t, m, string(p.Key)) || m.Len() != 0 {
				t.Error("the piece is visible")
			}
			if m.HasFinished(unfinished) {
				t.Error("a purge would not wait for the piece")
			}
			wantStatus(t, m, h, by("web", changeOf(p.apply(m))), wire.OK)
			if !hasRecord(t, m, "login") || m.c.len() != 1 || !m.HasFinished(unfinished) {
				t.Errorf("after the commit: got %d items, want only the login", m.c.len())
			}
		})
	}
}

func TestPieceIsNotApplied(t *testing.T) {
	for name, spoil := range map[string]func(*testing.T, *Machine, *entry.Header, *testPiece, *entry.Op){
		"for another client": func(_ *testing.T, _ *Machine, _ *entry.Header, _ *testPiece, op *entry.Op) {
			op.Owner = "other"
		},
		"under other rules": func(t *testing.T, m *Machine, h *entry.Header, _ *testPiece, op *entry.Op) {
			wantStatus(t, m, *h, changeOf(partOf(wire.DoStore, internalkey.Access, []byte("rules"), 0)), wire.OK)
			op.Rules = 1 + m.c.seq
		},
		"after its TTL": func(_ *testing.T, _ *Machine, h *entry.Header, _ *testPiece, _ *entry.Op) {
			h.Stamp += uint64(time.Minute.Milliseconds())
		},
		"after a flush": func(t *testing.T, m *Machine, h *entry.Header, _ *testPiece, _ *entry.Op) {
			wantStatus(t, m, *h, changeOf(partOf(wire.DoEmpty, "", nil, 0)), wire.OK)
		},
		"if a client has forged it": func(t *testing.T, m *Machine, h *entry.Header, p *testPiece, op *entry.Op) {
			forged := partOf(wire.DoStore, string(p.Key), m.c.spaces[Records].pieces[string(p.Key)].data, time.Minute)
			wantStatus(t, m, *h, by("web", changeOf(forged)), wire.OK)
			op.Data = changeOf(p.apply(m)).Data
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, h, p := stageLogin(t, "web")
			op := by("web", changeOf(p.apply(m)))
			spoil(t, m, &h, p, &op)
			op.Identity = identity()
			wantStatus(t, m, h, op, wire.OtherVersion)
			if hasRecord(t, m, "login") {
				t.Error("the piece was applied")
			}
		})
	}
}

// TestPiecesNeedTheirLevel checks that a lower level refuses a piece.
func TestPiecesNeedTheirLevel(t *testing.T) {
	m, h := newMachine(t, manualFlush), entry.Header{Stamp: 1, Version: level.StagedCommits - 1}
	wantStatus(t, m, h, newTestPiece().stage(partOf(wire.DoStore, "login", nil, 0)), wire.OtherVersion)
	if m.c.len() != 0 {
		t.Errorf("got %d items, want none", m.c.len())
	}
}

func TestMalformedPieces(t *testing.T) {
	m, h, staged := stageLogin(t, "web")
	login, withValue := partOf(wire.DoStore, "login", nil, 0), newTestPiece()
	withValue.Value = []byte("value")
	resealed := login
	resealed.Reseal = true
	wantStatus(t, m, h, staged.stage(login), wire.Corrupt)
	wantStatus(t, m, h, withValue.stage(login), wire.Corrupt)
	wantStatus(t, m, h, newTestPiece().stage(resealed), wire.Corrupt)
	wantStatus(t, m, h, newTestPiece().stage(treeParts("tree", 1, nil, 0)...), wire.Corrupt)
}

// TestPiecesThatDoNotFitChangeNothing checks that the store's limit applies to the whole transaction.
func TestPiecesThatDoNotFitChangeNothing(t *testing.T) {
	m, h, p := stageLogin(t, "web")
	h.Bytes = 1000
	wantStatus(t, m, h, by("web", changeOf(p.apply(m), partOf(wire.DoStore, "k", make([]byte, 995), 0))), NotKept)
	if m.Len() != 0 {
		t.Errorf("got %d items, want none", m.Len())
	}
	wantStatus(t, m, h, newTestPiece().stage(partOf(wire.DoStore, "k", make([]byte, 1000), 0)), NotKept)
}

// TestRepeatedPieceIsBounded checks that a small operation cannot make Apply expand one piece many times.
func TestRepeatedPieceIsBounded(t *testing.T) {
	message := partOf(wire.DoPublish, "channel", nil, 0)
	large := partOf(wire.DoPublish, "channel", make([]byte, 1<<20), 0)
	for _, parts := range [][]entry.Part{{large}, slices.Repeat([]entry.Part{message}, stagedcommit.MaxParts/99)} {
		m, h, p := newMachine(t, manualFlush), entry.Header{Stamp: 1, Version: level.StagedCommits}, newTestPiece()
		wantStatus(t, m, h, p.stage(parts...), wire.OK)
		wantStatus(t, m, h, changeOf(slices.Repeat([]entry.Part{p.apply(m)}, 100)...), wire.DataRange)
	}
}

func TestPiecesAreBoundedAndSharedAmongNames(t *testing.T) {
	testutil.Large(t)
	m, h := newMachine(t, manualFlush), entry.Header{Stamp: 1, Version: level.StagedCommits}
	const size = 2<<20 - 100
	large := partOf(wire.DoStore, "k", make([]byte, size), 0)
	fill := func(owner string) (bytes int) {
		for applyNext(t, m, h, by(owner, newTestPiece().stage(large)))[0] == wire.OK && bytes <= maxPieceBytes {
			bytes += size
		}
		return bytes
	}
	first, second, unnamed := fill("first"), fill("second"), fill("")
	if first < stagedcommit.MaxBytes || second == 0 || unnamed == 0 || first+second+unnamed > maxPieceBytes {
		t.Errorf("three clients have staged %d, %d and %d bytes", first, second, unnamed)
	}
}

// TestPieceMayCreateDatabases checks that the bound on generation numbers counts the databases inside a piece.
func TestPieceMayCreateDatabases(t *testing.T) {
	m, h, p := stageLogin(t, "web")
	if got := m.c.maxAdvance(encode(h, changeOf(p.apply(m)))); got < wire.Databases {
		t.Errorf("got the bound %d, want one number per database at least", got)
	}
}
