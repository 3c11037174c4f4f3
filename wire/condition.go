package wire

// An If says what a [Condition] requires of a record: that it is absent, is present, or has a certain version.
type If uint8

// The kinds of [Condition].
const (
	Always    If = 0
	IfAbsent  If = 1 // fails with MatchingSession if the record exists
	IfPresent If = 2 // fails with NotOK if the record does not exist
	IfVersion If = 3 // fails with NotOK if the record does not exist, or OtherVersion on a mismatch
)

// A Condition makes a Put, an Erase or a [Part] depend on the current state of the record, for example for
// compare-and-swap. The zero Condition always holds. Erasing a missing record returns NotOK regardless of the
// condition.
type Condition struct {
	If      If
	Version uint64 // the expected version for IfVersion; it must be 0 with Always
}

// Validate returns Corrupt if c.If is unknown, or if c has a Version but no If. The author of such a Condition expects
// a compare-and-swap, and would get an unconditional write.
func (c Condition) Validate() error {
	if c.If > IfVersion || c.If == Always && c.Version != 0 {
		return Corrupt
	}
	return nil
}

// Check evaluates c against an existing record with the given version. It returns nil if c holds, and otherwise
// MatchingSession or OtherVersion.
func (c Condition) Check(version uint64) error {
	switch {
	case c.If == IfAbsent:
		return MatchingSession
	case c.If == IfVersion && c.Version != version:
		return OtherVersion
	}
	return nil
}
