package main

import (
	"bytes"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
)

func TestLongestPause(t *testing.T) {
	var logins []login
	for _, second := range []int64{0, 10, 11, 14, 16} {
		logins = append(logins, login{received: time.Unix(second, 0)})
	}
	if got := longestPause(logins, time.Unix(12, 0)); got != 3*time.Second {
		t.Errorf("got %v, want the pause of 3s in which the fault began", got)
	}
}

func TestSentinelSkipsWithoutValkey(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	var messages bytes.Buffer
	l := &lab{ctx: t.Context(), stderr: &messages}
	testutil.OK(t, l.try(compareWithSentinel))
	if !strings.HasPrefix(messages.String(), "skipping the comparison with Sentinel: valkey-server") {
		t.Errorf("got the messages %q", &messages)
	}
}

// TestSettingsOfSentinelNodes checks, without root, that dc_server accepts the settings of a sentinelSite's nodes.
func TestSettingsOfSentinelNodes(t *testing.T) {
	config := daemons.Config{Program: []string{filepath.Join(buildServer(t), "dc_server")}, Dir: testutil.ShortDir(t)}
	cluster, err := newSentinelCluster(config, []host{{ip: "192.0.2.1"}, {ip: "192.0.2.2"}, {ip: "192.0.2.3"}})
	testutil.OK(t, err)
	daemons.CheckSettings(t, &cluster[0].Process)
}

// TestPartitionLosses checks that the benchmark finds lost logins where replication is asynchronous, and none where the
// client waits for a replica.
func TestPartitionLosses(t *testing.T) {
	testutil.Large(t)
	if err := checkSentinelNeeds(); err != nil {
		t.Skip(err)
	}
	builds := []build{{"distcache", buildServer(t)}}
	for name, loses := range map[string]bool{"distcache": false, "Valkey 5 s": true, "Valkey 0.1 s, WAITAOF": false} {
		t.Run(name, func(t *testing.T) {
			l := &lab{ctx: t.Context(), stderr: io.Discard, builds: builds, dir: testutil.ShortDir(t)}
			contenders := l.sentinelContenders()
			c := contenders[slices.IndexFunc(contenders, func(c sentinelContender) bool { return c.name == name })]
			table := l.newTable(name)
			testutil.OK(t, l.try(func(l *lab) { c.measure(l, table, "partition", (*sentinelSite).partition) }))
			lost := table.values[[2]string{name, "partition: acknowledged logins lost"}][0]
			if (lost > 0) != loses {
				t.Errorf("%v logins were lost; want losses: %v", lost, loses)
			}
		})
	}
}
