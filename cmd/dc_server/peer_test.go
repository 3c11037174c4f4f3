package main

import (
	"os"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestCannotListenForNodes checks that a failure to listen on the peer address is attributed to -peer, not to the data
// directory.
func TestCannotListenForNodes(t *testing.T) {
	testutil.Large(t)
	alone := func(more ...string) []string {
		return append([]string{"-listen", "IP:127.0.0.1:0", "-node", "n1", "-data", t.TempDir(), "-insecure-peer"},
			more...)
	}
	// 192.0.2.0/24 is reserved for documentation, so no local interface has this address.
	err := startError(t, alone("-peer", "192.0.2.1:7001")...)
	wantFailure(t, err, 1, "-peer: listen for other nodes on 192.0.2.1:7001")
	wantHint(t, err, "No network interface on this machine has that address.")

	if os.Geteuid() != 0 {
		err = startError(t, alone("-peer", "127.0.0.1:1")...)
		wantFailure(t, err, 1, "-peer: ")
		wantHint(t, err, "This user does not have permission to listen on that address.")
	}
}
