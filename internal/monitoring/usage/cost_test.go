package usage_test

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestHotRanksLargeReadsFirst(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const size = 64 << 10
		s := startSite(t)
		at := s.proxy("proxy1")
		shop, blog := login(at, "shop"), login(at, "blog")
		shop.Must("SET page " + strings.Repeat("x", size))
		report := s.hotDuring(func() {
			shop.Do("GET page")
			for range 3 {
				blog.Do("GET login")
			}
		})
		if first := report.Applications[0]; first.Name != "shop" || first.Bytes < size || first.Bytes > size+100 {
			t.Errorf("got %+v", report.Applications)
		}
	})
}
