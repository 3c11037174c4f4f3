package config

import "testing"

func TestNearest(t *testing.T) {
	names := []string{"status", "members", "top", "remove", "remove-session", "restore", "get"}
	for typed, want := range map[string]string{
		"stauts": "status", "STATUS": "status", "stat": "status", "member": "members", "mem": "members", "tpo": "top",
		"remvoe": "remove", "remove_session": "remove-session", "restroe": "restore",
		"": "", "x": "", "re": "", "put": "", "frobnicate": "",
	} {
		if got := Nearest(typed, names); got != want {
			t.Errorf("Nearest(%q) = %q, want %q", typed, got, want)
		}
	}
}
