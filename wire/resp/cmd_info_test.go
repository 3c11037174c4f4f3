package resp_test

import (
	"net"
	"regexp"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
)

// noRedisFiles holds the fields of INFO's section "Persistence" that never change.
const noRedisFiles = "rdb_bgsave_in_progress:0\r\naof_enabled:0\r\naof_rewrite_in_progress:0\r\n"

func TestInfoDescribesTheServer(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, addr := start(t, resp.Config{})
		_, port, err := net.SplitHostPort(addr)
		testutil.OK(t, err)
		c := replyClient{fronttest.Dial(t, addr)}
		c.do("SET", "k", "value")
		id := c.do("SENTINEL", "MYID").(string)
		for _, args := range [][]string{{"INFO"}, {"EVAL", "return redis.call('INFO')", "0"}} {
			info := c.do(args...).(string)
			for _, line := range []string{"run_id:" + id, "run_id:[0-9a-f]{40}", "tcp_port:" + port, `os:\S+ \S+ \S+`,
				`server_time_usec:946684800000000`, `used_cpu_user:\d+\.\d{6}`, `used_cpu_sys:\d+\.\d{6}`,
				"used_memory_dataset:6",
				"used_memory_peak_perc:100.00%"} {
				if !regexp.MustCompile("\n" + line + "\r").MatchString(info) {
					t.Errorf("the reply to %s has no line %s", args[0], line)
				}
			}
		}
	})
}
