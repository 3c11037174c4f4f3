package resp_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// readCounter is a store that counts its read requests.
type readCounter struct {
	*store.Memory
	reads atomic.Int64
}

func (s *readCounter) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	s.reads.Add(1)
	return s.Memory.Read(ctx, names, how)
}

// TestScriptReadAhead checks that a script that uses one key per element of a list needs far fewer reads than keys.
func TestScriptReadAhead(t *testing.T) {
	const n = 500
	s := &readCounter{Memory: store.NewMemory(0)}
	t.Cleanup(func() { s.Close() })
	_, addr := start(t, resp.Config{Store: s})
	c := dialSync(t, addr)
	var ids []string
	set, add, rank := []string{"MSET"}, []string{"SADD", "tag"}, []string{"ZADD", "ranked"}
	for i := range n {
		id := fmt.Sprint("item", i)
		ids, set = append(ids, id), append(set, "app:"+id+":data", "1")
		add, rank = append(add, id), append(rank, fmt.Sprint(i), id)
	}
	c.do(add...)
	c.do(rank...)
	for _, loop := range []string{
		`for _, id in ipairs(redis.call('SSCAN', 'tag', 0, 'COUNT', 5000)[2]) do
		n = n + redis.call('DEL', key(id)) end`,
		`for _, id in ipairs(ARGV) do n = n + redis.call('GET', key(id)) + redis.call('EXISTS', 'lock:' .. id) end`,
		`local all = redis.call('ZRANGE', 'ranked', 0, -1, 'WITHSCORES')
		for i = 1, #all, 2 do n = n + redis.call('STRLEN', key(all[i])) + redis.call('EXISTS', 'tag') - 1 end`,
	} {
		c.do(set...)
		s.reads.Store(0)
		text := "local n = 0 local function key(id) return 'app:' .. id .. ':data' end " + loop + " return n"
		if got, want := c.do(append([]string{"EVAL", text, "0"}, ids...)...), fmt.Sprint(":", n); got != want {
			t.Errorf("%s: got %s, want %s", loop, got, want)
		}
		if reads := s.reads.Load(); reads == 0 || reads > n/4 {
			t.Errorf("%s: got %d reads, want 1 to %d", loop, reads, n/4)
		}
	}
}
