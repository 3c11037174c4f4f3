package keyspace

import (
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file implements read-ahead for groups of pipelined commands (pipeline.go). One response of the store holds at
// most store.MaxRead bytes of values, and omits the other values. When a command of a group needs an omitted value, one
// request also fetches the omitted values of the following commands. With sessions of 10 kB, a proxy then needs 7
// requests instead of 102 for a pipeline of 100 GET and 100 EXPIRE commands.
//
// Read-ahead changes no result:
//
//  1. It takes a value only if the record still has the version that the batch has read before. So all records are as
//     of their first read, and the batch needs no further validation (invariant 4 in doc.go). A changed record is
//     ignored, and is a conflict only if a command then needs its value.
//     Tests: TestReadAheadMixesNoVersions, TestReadAheadCausesNoConflict.
//  2. It leaves alone the records that a command has examined or changed, and adds nothing to the read set.
//     Test: TestReadAheadKeepsWhatCommandsHaveSeen.
//  3. It reserves memory first, and does not wait for it. Without memory, each command reads its own value.
//     Test: TestReadAheadWithLittleMemory.
//  4. It fetches only about as many bytes as the group can still use before it ends at maxBatchBytes.
//     Test: TestReadAheadFetchesLittleInVain.

// A readAhead tracks the progress of the running group, and estimates the size of the omitted values.
type readAhead struct {
	commands      []*Txn // the running command of a group and the commands behind it, or nil outside a group
	responseBytes int    // the total size of the responses of the group's earlier commands

	// The store does not tell the size of an omitted value. The estimate is the mean size of the omitted values that
	// have been read since. The values of the first response would be a poor sample, because small values fit best.
	sampledValues, sampledBytes int
}

// startCommand notes that commands[0] is about to run, after commands whose responses have responseBytes in total.
func (a *readAhead) startCommand(commands []*Txn, responseBytes int) {
	a.commands, a.responseBytes = commands, responseBytes
}

// endGroup notes that the group has no further command to run.
func (a *readAhead) endGroup() { a.commands = nil }

// noteSize adds the size of a value that an earlier response had omitted to the estimate.
func (a *readAhead) noteSize(size int) {
	a.sampledValues++
	a.sampledBytes += size
}

// lacksOmittedValue reports whether the record's current value is a stored value that a response has omitted.
func (e *entry) lacksOmittedValue() bool {
	return e.leftOut && !e.hasValue && (!e.changed || e.touched)
}

// readOmittedValues fetches the omitted values that the group's next commands will probably need. It returns an error
// only if the store fails, which aborts the batch.
func (b *batch) readOmittedValues() error {
	if b.readAhead.sampledValues == 0 || b.scout.isScouting() || b.usesMuchMemory() {
		return nil
	}
	names, expectedBytes := b.planReadAhead()
	if len(names) < 2 || b.reserveMemory(expectedBytes) != nil {
		return nil
	}
	names = readChunk(names, wire.MaxParts)
	how := b.reads.mode(true)
	records, err := b.fetch(names, how)
	if err != nil {
		b.failed = err
		return err
	}
	b.reads.tentative = b.reads.tentative || how&store.Tentative != 0
	for i := range records {
		e := b.entry(names[i])
		if records[i].Version == e.version {
			b.recordRead(e, &records[i], true)
		} else {
			e.leftOut = false // Do not ask for the record again.
		}
	}
	return nil
}

// planReadAhead returns the records whose values to read ahead, and the expected size of those values. The records are
// in the order of their use, because the response may be full again.
func (b *batch) planReadAhead() (names []store.Name, expectedBytes int) {
	a := &b.readAhead
	room := maxBatchBytes - max(a.responseBytes, b.producedBytes)
	seen := make(map[*entry]bool)
	for _, command := range a.commands {
		if command.Brief {
			continue
		}
		for _, n := range command.Names {
			e := b.records.find(n)
			if e == nil || e.inReadSet || e.changed || e.current == nil || seen[e] {
				continue
			}
			seen[e] = true
			size := len(e.current.Value)
			if e.leftOut {
				size = max(a.sampledBytes/a.sampledValues, b.e.sizeHint(n))
				if expectedBytes+size > store.MaxRead {
					return names, expectedBytes
				}
				names = append(names, n)
				expectedBytes += size
			}
			room -= size
			if room < 0 {
				return names, expectedBytes
			}
		}
	}
	return names, expectedBytes
}
