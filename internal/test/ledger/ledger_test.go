package ledger

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

var group = Keys("group", 3)

func succeed() error { return nil }
func timeOut() error { return errors.New("timeout") }

// newLedger returns a ledger whose clock advances by 10 each time that it is read.
func newLedger() *Ledger {
	var clock int64
	return New(func() int64 { clock += 10; return clock })
}

// possible returns the values that l accepts for all keys of the group at the given moment.
func possible(l *Ledger, moment int64) string {
	return strings.Join(slices.DeleteFunc([]string{Absent, "a", "b", "c", "other"}, func(value string) bool {
		return l.Check(SameValue(group, value), moment) != nil
	}), " ")
}

func TestPossibleValues(t *testing.T) {
	l := newLedger()
	_ = l.Record(SameValue(group, "a"), succeed) // from 10 to 20
	_ = l.Record(SameValue(group, "b"), timeOut) // from 30 on
	_ = l.Record(SameValue(group, "c"), succeed) // from 40 to 50
	for moment, want := range map[int64]string{9: "nil", 10: "nil a", 20: "a", 30: "a b", 49: "a b c", 50: "b c"} {
		if got := possible(l, moment); got != want {
			t.Errorf("at %d, the ledger accepts %q, want %q", moment, got, want)
		}
	}
}

func TestWritesAreAtomic(t *testing.T) {
	l := newLedger()
	_ = l.Record(SameValue(group, "a"), succeed)
	_ = l.Record(SameValue(group, "b"), timeOut)
	torn := SameValue(group, "b")
	torn[group[1]] = "a"
	if l.Check(torn, l.Now()) == nil {
		t.Error("the ledger accepts a part of a transaction")
	}
	_ = l.Record(map[string]string{group[1]: "a"}, succeed)
	if err := l.Check(torn, l.Now()); err != nil {
		t.Errorf("a later write of one key counts as a torn transaction: %v", err)
	}
}

func TestValueThatWasReadMustSurvive(t *testing.T) {
	l := newLedger()
	_ = l.Record(SameValue(group, "a"), succeed)
	_ = l.Record(SameValue(group, "b"), timeOut)
	clone := l.Clone()
	l.Confirm(SameValue(group, "b"))
	if got := possible(l, l.Now()); got != "b" {
		t.Errorf("after b was read, the ledger accepts %q", got)
	}
	if got := possible(clone, l.Now()); got != "a b" {
		t.Errorf("the earlier clone accepts %q", got)
	}
}
