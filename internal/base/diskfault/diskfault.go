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

// separator separates the warnings in the field DiskTrouble.
const separator = "; also, "

// IsFilesLost reports whether the field Damage describes lost files, as opposed to a damaged file.
func IsFilesLost(damage string) bool { return strings.HasPrefix(damage, FilesLost) }

// IsAbort reports whether a warning is about an aborted reader, as opposed to a disk that is nearly full.
func IsAbort(warning string) bool { return strings.HasPrefix(warning, aborted) }

// Join returns the field DiskTrouble for the given warnings. It leaves out empty warnings.
func Join(warnings []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(warnings), func(w string) bool { return w == "" }), separator)
}

// Split returns the warnings in the field DiskTrouble.
func Split(trouble string) []string {
	if trouble == "" {
		return nil
	}
	return strings.Split(trouble, separator)
}

// Find returns the warning in the field DiskTrouble that begins with phrase, or "" if there is none.
func Find(trouble, phrase string) string {
	for _, warning := range Split(trouble) {
		if strings.HasPrefix(warning, phrase) {
			return warning
		}
	}
	return ""
}

// IsNearlyFull reports whether the field DiskTrouble warns of a lack of space or inodes.
func IsNearlyFull(trouble string) bool {
	return slices.ContainsFunc(Split(trouble), func(warning string) bool { return !IsAbort(warning) })
}
