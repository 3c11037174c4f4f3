package bytesize

import "testing"

func TestFormat(t *testing.T) {
	for n, want := range map[int64]string{
		0: "0 B", 1023: "1023 B", 1024: "1.0 KiB", 1536: "1.5 KiB", 5 << 30: "5.0 GiB", 1 << 52: "4096.0 TiB",
	} {
		if got := Format(n); got != want {
			t.Errorf("%d: got %s, want %s", n, got, want)
		}
	}
}

func TestParse(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "1000": 1000, "1KiB": 1 << 10, "512MiB": 512 << 20, "2GiB": 2 << 30, "3TiB": 3 << 40,
		"64mb": 64 << 20, "64 MB": 64 << 20, "64M": 64 << 20, "1k": 1 << 10, "5 GB": 5 << 30, "100 B": 100,
		"4Ki": 4 << 10, "512Mi": 512 << 20, "2Gi": 2 << 30, "1Ti": 1 << 40, "1i": -1,
		"": -1, "-1": -1, "MiB": -1, "1 000": -1, "1 MBit": -1, "1PiB": -1, "1.5GiB": -1, "8388608TiB": -1,
	} {
		got, err := Parse(text)
		if want < 0 && err == nil || want >= 0 && (err != nil || got != want) {
			t.Errorf("%q: got %d, %v", text, got, err)
		}
	}
}
