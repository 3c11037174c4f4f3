package config

import (
	"testing"
	"time"
)

func TestNumberOrDuration(t *testing.T) {
	const refused = -1
	for _, test := range []struct {
		arg  string
		want time.Duration
	}{
		{"-millis=250", 250 * time.Millisecond}, {"-millis=5s", 5 * time.Second}, {"-millis=1h", time.Hour},
		{"-seconds=0", 0}, {"-seconds=90", 90 * time.Second}, {"-seconds=1m30s", 90 * time.Second},
		{"-millis=0", refused}, {"-millis=0s", refused}, {"-millis=1500us", refused}, {"-seconds=-1s", refused},
		{"-seconds=61m", refused}, {"-seconds=5M", refused}, {"-seconds=18446744074", refused},
	} {
		got := time.Duration(refused)
		set := New("dc_tool", "")
		set.Millis(&got, time.Millisecond, time.Hour, "millis", "")
		set.Seconds(&got, time.Hour, "seconds", "")
		if _, err := set.Parse([]string{test.arg}, nil); got != test.want || (err != nil) != (got == refused) {
			t.Errorf("%s: got %v, %v, want %v", test.arg, got, err, test.want)
		}
	}
}

func TestBytes(t *testing.T) {
	for text, want := range map[string]uint64{"100": 100, "4Ki": 4096, "4097": 0, "0": 0, "-1": 0} {
		var got uint64
		set := New("dc_tool", "")
		set.Bytes(&got, 4096, "bytes", "")
		if _, err := set.Parse([]string{"-bytes", text}, nil); got != want || (err != nil) != (want == 0) {
			t.Errorf("%s: got %v, %v, want %v", text, got, err, want)
		}
	}
}
