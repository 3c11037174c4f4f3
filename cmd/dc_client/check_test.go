package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/routing/clusterid"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A standaloneNode is an in-memory store that describes itself as the only member of a cluster.
type standaloneNode struct {
	*store.Memory
	id clusterid.ID
}

func (n standaloneNode) WhomToAsk() (self, better string) { return n.id.String(), "" }

func (n standaloneNode) ClusterInfo() clusterid.Info {
	return clusterid.Info{ID: n.id, Standalone: true}
}

// serveStandaloneNodes starts two unrelated nodes. It returns a new directory, and the list of their addresses.
func serveStandaloneNodes(t *testing.T) (dir, servers string) {
	dir = testutil.ShortDir(t)
	for id := clusterid.ID(1); id <= 2; id++ {
		memory := store.NewMemory(0)
		t.Cleanup(func() { memory.Close() })
		serve(t, fmt.Sprintf("%s/n%d", dir, id), standaloneNode{memory, id})
	}
	return dir, "UNIX:" + dir + "/n1,UNIX:" + dir + "/n2"
}

func TestCheckAsksTheServers(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir, servers := serveStandaloneNodes(t)
		redis := " -redis UNIX:" + dir + "/redis"
		for args, want := range map[string]string{
			servers + redis: "unrelated to the standalone node",
			"UNIX:" + dir + "/down,UNIX:" + dir + "/n2" + redis: "is listed before it",
			"UNIX:" + dir + "/n1,UNIX:" + dir + "/down" + redis: "",
			"UNIX:" + dir + "/down" + redis:                     "",
			servers + " -listen UNIX:" + dir + "/own":           "",
		} {
			var said strings.Builder
			err := run(t.Context(), strings.Fields("-check -server "+args), io.Discard, io.Discard)
			status := config.Exit(program, err, &said)
			if want == "" && status != 0 || want != "" && status != 2 || !strings.Contains(said.String(), want) {
				t.Errorf("%s: got status %d and %q, want %q", args, status, &said, want)
			}
		}
	})
}

// TestUnrelatedNodesAreAProblemOnlyForRecords checks a proxy whose settings do not show that it is used for records.
func TestUnrelatedNodesAreAProblemOnlyForRecords(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir, servers := serveStandaloneNodes(t)
		start(t, "-server", servers, "-listen", "UNIX:"+dir+"/own", "-admin", "UNIX:"+dir+"/admin", "-timeout", "1m")
		problems := func() string {
			var o struct{ Problems []loadstats.Problem }
			getJSON(t, dir+"/admin", "/v1/overview", &o)
			return fmt.Sprint(o.Problems)
		}
		testutil.Eventually(t, "the proxy has no problem", func() bool { return problems() == "[]" })
		_, err := dial(t, dir+"/own").Put(t.Context(), []byte("login"), wire.Record{}, wire.Condition{})
		testutil.OK(t, err)
		if got := problems(); !strings.Contains(got, "unrelated to the standalone node") {
			t.Errorf("the problems are %s", got)
		}
	})
}

func TestTemplateKeepsTicketsPrivate(t *testing.T) {
	var template strings.Builder
	_, _ = parse([]string{"-settings"}, &template) // The error only says that the program is done.
	if !strings.Contains(template.String(), "\n#private-tickets true\n") {
		t.Errorf("the template lacks the default:\n%s", &template)
	}
}

func TestOpenInheritedSocketIsRefused(t *testing.T) {
	t.Parallel()
	testutil.Large(t)
	dir := testutil.ShortDir(t)
	bin, err := testutil.Programs(dir, "dc_client")
	testutil.OK(t, err)
	l, err := net.Listen("tcp", ":0")
	testutil.OK(t, err)
	defer l.Close()
	socket, err := l.(*net.TCPListener).File()
	testutil.OK(t, err)
	defer socket.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	for _, flag := range []string{"-redis", "-memcached"} {
		cmd := exec.CommandContext(ctx, bin+"/dc_client", "-server", "UNIX:"+dir+"/down", flag, "FD:3")
		cmd.ExtraFiles = []*os.File{socket}
		out, _ := cmd.CombinedOutput() // The exit status is checked below.
		if cmd.ProcessState.ExitCode() != 2 || !strings.Contains(string(out), "-insecure-clients") {
			t.Errorf("%s: got %v:\n%s", flag, cmd.ProcessState, out)
		}
	}
}
