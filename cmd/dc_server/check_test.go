package main

import (
	"bytes"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/offline"
)

// TestCheckOnly checks that -check reports whether the settings are valid, in both its output and its exit status, and
// that it does not create the data directory.
func TestCheckOnly(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		testutil.OK(t, os.WriteFile(dir+"/notes", nil, 0o600))
		node := t.TempDir()
		start(t, "-listen", "IP:127.0.0.1:0", "-data", node, "-node", "n1").Stop()
		keys := t.TempDir()
		_, err := offline.CreateSealKey(keys+"/key", time.Hour)
		testutil.OK(t, err)
		testutil.OK(t, os.Chmod(keys, 0o500))
		t.Cleanup(func() { testutil.OK(t, os.Chmod(keys, 0o700)) })
		locked := "the directory of the key must be writable"
		if os.Geteuid() == 0 { // root can write to a read-only directory
			locked = "configuration OK"
		}
		for args, want := range map[string]string{
			"-listen IP:127.0.0.1:1 -data " + node:                                "configuration OK",
			"-listen IP:127.0.0.1:1 -node n2 -data " + node:                       "belongs to node n1",
			"-listen IP:127.0.0.1:1 -raft-log wal -data " + node:                  "start with -raft-log bolt",
			"-listen IP:127.0.0.1:1 -data " + dir + "/new -seal " + keys + "/key": locked,
			"-listen IP:127.0.0.1:1 -data " + dir + "/new":                        "configuration OK",
			"-listen IP:127.0.0.1:1 -memory":                                      "configuration OK",
			"-data new":                                                           "-listen is required",
			"-listen IP:127.0.0.1:1 -data " + dir:                                 "a node's directory: it has notes",
			"-listen IP:127.0.0.1:1 -data " + dir + "/new -seal /nowhere":         "-seal: ",
			"-listen IP:127.0.0.1:1 -data " + node + " -seal /nowhere":            "Copy the cluster's key file",
			"-listen TLS:127.0.0.1:1 -memory -certs /nowhere":                     "/nowhere/ca.pem",
			"-listen IP:127.0.0.1:1 -memory -user nobody-at-all":                  `there is no user "nobody-at-all"`,
		} {
			var out, log bytes.Buffer
			err := run(t.Context(), append(strings.Fields(args), "-check"), &out, &log)
			status := config.Exit(program, err, &out)
			good := want == "configuration OK"
			if !strings.Contains(out.String(), want) || good != (status == 0) || !good && status != 2 {
				t.Errorf("%s: status %d, %s, want %s", args, status, &out, want)
			}
		}
		if _, err := os.Stat(dir + "/new"); !os.IsNotExist(err) {
			t.Errorf("the data directory was made: %v", err)
		}
	})
}
