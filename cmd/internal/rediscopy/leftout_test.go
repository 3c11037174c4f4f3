package rediscopy

import (
	"net"
	"reflect"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
)

// pipeToDistcache connects to a new in-memory distcache, without a socket.
func pipeToDistcache(t *testing.T) *Conn {
	server, err := resp.New(resp.Config{Store: newStore(t)})
	testutil.OK(t, err)
	t.Cleanup(func() { server.Close() })
	ours, theirs := net.Pipe()
	go server.ServeConn(theirs)
	return NewConn(ours, "distcache", testutil.Timeout)
}

func expectLeftOut(t *testing.T, job *Job, want LeftOut) {
	t.Helper()
	testutil.OK(t, job.Check())
	if got := job.LeftOut(); !reflect.DeepEqual(got, want) {
		t.Errorf("with the databases %v: got %+v, want %+v", job.Databases, got, want)
	}
}

func TestLeftOut(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		source, target := pipeToDistcache(t), pipeToDistcache(t)
		jobFor := func(databases ...int) *Job { return &Job{Source: source, Target: target, Databases: databases} }
		for _, line := range []string{"SELECT 10", "SET a 1", "SELECT 2", "SET b 1", "SELECT 1", "SET c 1"} {
			execute(t, source, line)
		}
		expectLeftOut(t, jobFor(1, 2, 10), LeftOut{})
		mustDo(t, source, command{"FUNCTION", "LOAD", library})
		expectLeftOut(t, jobFor(), LeftOut{})
		expectLeftOut(t, jobFor(1), LeftOut{Databases: []int{2, 10}, Libraries: 1})
	})
}

func TestLeftOutOfARedisThatWillNotSay(t *testing.T) {
	testutil.Large(t)
	source := startRedis(t)
	execute(t, source, "ACL SETUSER default -info -function")
	expectLeftOut(t, &Job{Source: source, Target: startDistcache(t), Databases: []int{0}},
		LeftOut{DatabasesUnknown: true, LibrariesUnknown: true})
}

func TestOtherShardsAreLeftOut(t *testing.T) {
	if got, err := (&Job{Shard: true}).findLeftOut(nil); err != nil || !got.OtherShards {
		t.Errorf("got %+v, %v", got, err)
	}
}
