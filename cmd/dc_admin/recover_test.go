package main

import (
	"encoding/json"
	"io"
	"regexp"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/offline"
)

func TestRecover(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		dir, s := openTestNode(t)
		if got, want := errorOutput(t, run(t.Context(), []string{"recover", "-data", dir}, io.Discard, io.Discard)),
			"dc_admin: data directory is in use by another process: "+dir+"\nStop its dc_server first.\n"; got != want {
			t.Errorf("while it runs: %s", got)
		}
		s.Close()
		for _, try := range []struct {
			args []string
			want string
		}{
			{[]string{"-members", "n1"}, `"n1" is not NAME=HOST:PORT`},
			{[]string{"-members", "n1=h:1,n2=h:2"}, "refused: n1 has no record of a member n2"},
			{[]string{"-data", dir + "x"}, "there is no directory"},
			{nil, "nothing was changed\nRun it again with -yes"},
		} {
			err := run(t.Context(), append([]string{"recover", "-data", dir}, try.args...), io.Discard, io.Discard)
			if got := errorOutput(t, err); !regexp.MustCompile(regexp.QuoteMeta(try.want)).MatchString(got) {
				t.Errorf("%q: got %s", try.args, got)
			}
		}
		want := `^Recovered n1 with 1 sessions and records, as the only member of its cluster.\n`
		if got := mustRun(t, "recover", "-data", dir, "-yes"); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("got %s", got)
		}
		// "recover" may be repeated as long as the node has not been restarted. Repeat it to check the JSON output.
		var r offline.Recovery
		out := mustRun(t, "recover", "-data", dir, "-yes", "-json")
		if err := json.Unmarshal([]byte(out), &r); err != nil || !r.Done || r.Sessions != 1 {
			t.Errorf("got %+v, %v", r, err)
		}
		s, err := raftstore.Open(raftstore.Config{Dir: dir, Name: "n1"})
		testutil.OK(t, err)
		defer s.Close()
		if n := s.Len(); n != 1 {
			t.Errorf("%d sessions", n)
		}
	})
}
