package seal

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestFullDisk checks that Open succeeds when a full disk prevents rewriting the key file, and that Advance removes the
// expired keys from the file once space is free.
func TestFullDisk(t *testing.T) {
	disk := testutil.SmallDisk(t, 1<<20)
	path := filepath.Join(disk, "key")
	_, err := Create(path, time.Hour, time.UnixMilli(int64(start)))
	testutil.OK(t, err)
	blob := sealed(t, keys(t, path), start+2*hour)
	free := testutil.FillDisk(t, disk, 0)
	k := keys(t, path)
	testutil.OK(t, checkOpens(k, blob))
	if err := k.Advance(start + hour); err == nil {
		t.Error("Advance succeeded on a full disk, want an error")
	}
	testutil.OK(t, checkOpens(k, blob))
	free()
	testutil.OK(t, k.Advance(start+hour))
	rings, err := Show(path)
	testutil.OK(t, err)
	if end := uint64(rings[0].Until.UnixMilli()); end <= start+hour {
		t.Errorf("the file has the key of an epoch that ended at %d", end)
	}
}
