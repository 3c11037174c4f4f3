package resp_test

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
)

func TestSlowLogOmitsOtherApplications(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testsite.StartWithRules(t, 1)
		root := s.Direct("root").Connect("SLOWLOG RESET", "CONFIG SET slowlog-log-slower-than 0", "STRLEN k")
		blog := s.Direct("blog").Connect("SELECT 3", "HLEN k")
		root.Do("CONFIG SET slowlog-log-slower-than -1")

		for _, get := range []string{"SLOWLOG GET", "EVAL return~redis.call('SLOWLOG','GET') 0"} {
			if log := blog.Do(get); !strings.Contains(log, "HLEN") || strings.Contains(log, "STRLEN") {
				t.Errorf("%s: the blog sees %s, want only its own commands", get, log)
			}
		}
		blog.Want("SLOWLOG LEN", "2")
		root.Want("SLOWLOG LEN", "3")
		blog.Want("CONFIG SET slowlog-max-len 0", fronttest.NoPerm)
		blog.Do("SLOWLOG RESET")
		blog.Want("SLOWLOG LEN", "0")
		root.Want("SLOWLOG LEN", "1")
	})
}

func TestSlowLogShowsKeysOnlyToTheirReaders(t *testing.T) {
	const secret = "hush"
	testutil.Bubble(t, func(t *testing.T) {
		s := testsite.StartWithRules(t, 1)
		s.Direct("root").Connect("CONFIG SET slowlog-log-slower-than 0")
		s.Allow("blog*", ruleWith(3, 4))
		blog := s.Direct("blog").Connect("SELECT 3", "HLEN "+secret)
		if log := blog.Do("SLOWLOG GET"); !strings.Contains(log, secret+" (db 3)") {
			t.Errorf("the blog does not see its own key in %s", log)
		}
		if info := blog.Do("CLIENT INFO"); !strings.Contains(info, " access-name=blog") {
			t.Errorf("CLIENT INFO is %s", info)
		}
		s.Allow("blog*", ruleWith(4))
		if log := s.Direct("blog").Connect().Do("SLOWLOG GET"); !strings.Contains(log, "HLEN") ||
			strings.Contains(log, secret) {
			t.Errorf("after it has lost the database, the blog sees %s", log)
		}
	})
}
