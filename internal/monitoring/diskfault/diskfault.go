// Package diskfault defines the phrases that identify the kinds of fault in a node's status.
//
// The fields Damage and DiskTrouble of raftstore.Status each carry several kinds, because nodes and tools of earlier
// releases relay and report only the fields that they know. As with a Redis error, the first words give the kind. So
// the phrases must not change.
package diskfault

import (
	"slices"
	"strings"
)

// FilesLost begins the field Damage if files that the node uses are no longer in its data directory.
const FilesLost = "data files are missing"

// These phrases begin a warning in the field DiskTrouble if the node has aborted a slow reader of its state file.
const (
	BackupAborted       = aborted + "backup"
	SnapshotAborted     = aborted + "snapshot transfer"
	VerificationAborted = aborted + "verification"

	aborted = "aborted a slow "
)

// These phrases begin a warning in the field DiskTrouble if a disk lacks space or inodes.
const (
	OwnDiskFull       = "the disk is nearly full"
	VotersDisksFull   = "the disks of too many voters are nearly full"
	NoInodes          = "the disk has no free inodes"
	NoRoomForSnapshot = "the disk has no room for the leader's snapshot"
)

// Fragmented begins a warning in the field DiskTrouble if the node should compact its state file, but cannot.
const Fragmented = "the state file is fragmented"

// separator separates the warnings in the field DiskTrouble.
const separator = "; also, "

// A Kind classifies a fault.
type Kind int

// These are the kinds of fault.
const (
	Other      Kind = iota // a warning in DiskTrouble that begins with no known phrase
	Damaged                // a file is damaged
	Lost                   // files in use are no longer in the data directory
	NearlyFull             // a disk lacks space or inodes
	Aborted                // a slow reader was aborted
	Growing                // a fragmented state file will fill the disk
)

var kindByPhrase = map[string]Kind{
	FilesLost:         Lost,
	OwnDiskFull:       NearlyFull,
	VotersDisksFull:   NearlyFull,
	NoInodes:          NearlyFull,
	NoRoomForSnapshot: NearlyFull,
	aborted:           Aborted,
	Fragmented:        Growing,
}

// A Fault is one sentence of the field Damage or DiskTrouble.
type Fault struct {
	Kind Kind
	Text string
}

// Faults lists the faults of one node.
type Faults []Fault

// Parse returns the faults in the fields Damage and DiskTrouble.
func Parse(damage, trouble string) (faults Faults) {
	if damage != "" {
		faults = append(faults, classify(damage, Damaged))
	}
	for _, warning := range split(trouble) {
		faults = append(faults, classify(warning, Other))
	}
	return faults
}

// classify returns the fault that text describes. Its kind is fallback if text begins with no known phrase.
func classify(text string, fallback Kind) Fault {
	for phrase, kind := range kindByPhrase {
		if strings.HasPrefix(text, phrase) {
			return Fault{Kind: kind, Text: text}
		}
	}
	return Fault{Kind: fallback, Text: text}
}

// Has reports whether one of the faults is of the given kind.
func (faults Faults) Has(kind Kind) bool {
	return slices.ContainsFunc(faults, func(f Fault) bool { return f.Kind == kind })
}

// IsFilesLost reports whether the field Damage describes lost files, as opposed to a damaged file.
func IsFilesLost(damage string) bool { return Parse(damage, "").Has(Lost) }

// Join returns the field DiskTrouble for the given warnings. It leaves out empty warnings.
func Join(warnings []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(warnings), func(w string) bool { return w == "" }), separator)
}

// split returns the warnings in the field DiskTrouble.
func split(trouble string) []string {
	if trouble == "" {
		return nil
	}
	return strings.Split(trouble, separator)
}

// Find returns the warning in the field DiskTrouble that begins with phrase, or "" if there is none.
func Find(trouble, phrase string) string {
	for _, warning := range split(trouble) {
		if strings.HasPrefix(warning, phrase) {
			return warning
		}
	}
	return ""
}
