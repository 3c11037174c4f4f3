package raftlog

import "testing"

func TestAffordableSize(t *testing.T) {
	l := openFilled(t, Bolt, 10, 1000)
	size, _ := l.Size()
	wanted := size + 5000
	if got := l.AffordableSize(wanted); got != wanted {
		t.Errorf("before the disk is measured: got %d, want %d", got, wanted)
	}
	for spare, want := range map[int64]int64{1 << 30: wanted, 1000: size + 1000, -1000: size - 1000} {
		l.SetSpareSpace(spare)
		if got := l.AffordableSize(wanted); got != want {
			t.Errorf("with %d spare bytes: got %d, want %d", spare, got, want)
		}
	}
}
