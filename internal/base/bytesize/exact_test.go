package bytesize

import "testing"

func TestExact(t *testing.T) {
	for bytes, want := range map[int64]string{0: "0", 1025: "1025B", 1536 << 10: "1536KiB", 1 << 50: "1024TiB"} {
		parsed, err := Parse(want)
		if got := Exact(bytes); got != want || parsed != bytes || err != nil {
			t.Errorf("%d: got %q, want %q, which is parsed as %d, %v", bytes, got, want, parsed, err)
		}
	}
}
