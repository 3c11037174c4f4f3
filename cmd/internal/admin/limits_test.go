package admin

import (
	"testing"

	"github.com/distcache/distcache/raftstore"
)

func TestDescribeLoss(t *testing.T) {
	const half = "about 100 of the 200 keys in database 1 (1.0 KiB of 2.0 KiB)"
	for name, c := range map[string]struct {
		old  raftstore.Limit
		req  LimitRequest
		want string
	}{
		"bytes":           {req: LimitRequest{MaxBytes: new(int64(1024))}, want: half},
		"keys":            {req: LimitRequest{MaxKeys: new(int64(100))}, want: half},
		"enough":          {req: LimitRequest{MaxKeys: new(int64(200))}},
		"kept":            {req: LimitRequest{MaxKeys: new(int64(1)), Keep: new(true)}},
		"no longer kept":  {raftstore.Limit{MaxKeys: 100, Keep: true}, LimitRequest{Keep: new(false)}, half},
		"unchanged limit": {raftstore.Limit{MaxKeys: 199}, LimitRequest{AllowFlush: new(true)}, ""},
	} {
		d := raftstore.Database{DB: 1, Limit: c.old, Keys: 200, Bytes: 2048}
		next := c.old
		c.req.Apply(&next)
		if got := DescribeLoss(d, next, &raftstore.Status{}); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
