package access_test

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/access"
)

// wantComplaint checks that err contains complaint, or is nil if complaint is empty.
func wantComplaint(t *testing.T, err error, complaint string) {
	t.Helper()
	if (err == nil) != (complaint == "") || err != nil && !strings.Contains(err.Error(), complaint) {
		t.Errorf("got %v, want an error with %q", err, complaint)
	}
}

func TestCheckPasswordName(t *testing.T) {
	for complaint, name := range map[string]string{"": "shop", "is a pattern": "shop*", "is not a name": "a b"} {
		wantComplaint(t, access.CheckPasswordName(name), complaint)
	}
}

func TestCheckPasswords(t *testing.T) {
	shortest, longest := strings.Repeat("é", access.MinPassword), strings.Repeat("x", access.MaxPassword)
	for complaint, list := range map[string][]string{
		"":                        {shortest, longest},
		"passwords, not 0":        nil,
		"passwords, not 9":        strings.Fields(strings.Repeat(shortest+" ", access.MaxPasswords+1)),
		"password 1 is not UTF-8": {shortest + "\xff"},
		"password 2 is too short": {shortest, strings.TrimPrefix(shortest, "é")},
		"password 1 is too long":  {longest + "x"},
	} {
		wantComplaint(t, access.CheckPasswords(list), complaint)
	}
}
