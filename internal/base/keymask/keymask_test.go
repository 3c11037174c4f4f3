package keymask

import (
	"strings"
	"testing"
)

func TestMask(t *testing.T) {
	for key, want := range map[string]string{
		"":                                 "",
		"/2.celery.pidbox":                 "/2.celery.pidbox",
		"cart:0123456789abcdefghij.x":      "cart:01234567....x",
		"a\x1b[2J\n":                       `a\x1b[2J\n`,
		strings.Repeat("abc:", 100) + "id": strings.Repeat("abc:", 32) + "...",
	} {
		if got := Mask([]byte(key)); got != want || !IsPrintable(got) {
			t.Errorf("Mask(%q) = %q, want %q", key, got, want)
		}
	}
	longest := strings.Repeat(":", maxKeyBytes-1) + strings.Repeat("\xff", minSecretBytes-1) + ":x"
	if got := Mask([]byte(longest)); len(got) > MaxBytes {
		t.Errorf("a result has %d bytes", len(got))
	}
	if IsPrintable("a\x1b") || IsPrintable("é") {
		t.Error("IsPrintable accepts more than printable ASCII")
	}
}
