package tickets

import (
	"bytes"
	"testing"
	"time"
)

func TestIsKeyFile(t *testing.T) {
	r, _ := NewSet(time.Hour, time.Hour, epoch).At(epoch)
	for _, format := range Formats {
		want := format.Name != "dnsdist" && format.Name != "raw"
		for _, file := range format.render(r, epoch) {
			if got := IsKeyFile(file.data); got != want {
				t.Errorf("%s, FILE%s: got %v, want %v", format.Name, file.suffix, got, want)
			}
		}
	}
	for name, content := range map[string][]byte{
		"an empty file":  nil,
		"a line of text": bytes.Repeat([]byte("x"), 80),
		"encrypted data": bytes.Repeat([]byte{0xff}, 160),
	} {
		if IsKeyFile(content) {
			t.Errorf("%s was taken for a key file", name)
		}
	}
}
