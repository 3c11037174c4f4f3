package diskfault

import (
	"slices"
	"testing"
)

func TestParse(t *testing.T) {
	if got := Parse("", ""); got != nil {
		t.Errorf("a healthy node has the faults %v", got)
	}
	want := Faults{
		{Damaged, "state.db is damaged"},
		{NearlyFull, "the disk has no free inodes, so the node cannot create files"},
		{NearlyFull, "the disk is nearly full: 1.0 MiB free; new data is refused"},
		{NearlyFull, "the disks of too many voters are nearly full: n2, n3"},
		{Aborted, "aborted a slow backup"},
		{Growing, "the state file is fragmented and keeps growing"},
		{Other, "a later version's warning"},
	}
	var warnings []string
	for _, f := range want[1:] {
		warnings = append(warnings, f.Text)
	}
	if got := Parse(want[0].Text, Join(warnings)); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := Parse("data files are missing from /data", ""); !got.Has(Lost) || got.Has(Damaged) {
		t.Errorf("lost files were parsed as %v", got)
	}
}
