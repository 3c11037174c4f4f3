package main

import (
	"io"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/app/admin"
)

func TestLimitNeedsACluster(t *testing.T) {
	serve(t, admin.Memory{Name: "n1", Sessions: func() int { return 0 }})
	for _, args := range []string{"limit list", "limit 1 -keep"} {
		err := run(t.Context(), strings.Fields(args), io.Discard, io.Discard)
		if got := errorOutput(t, err); !strings.Contains(got, "keeps sessions in memory only") {
			t.Errorf("%s: got %q", args, got)
		}
	}
}
