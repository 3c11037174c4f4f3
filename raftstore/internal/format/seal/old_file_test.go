package seal

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestOldFileWorksBeforeAdvance opens a copy of a key file that is a year old.
func TestOldFileWorksBeforeAdvance(t *testing.T) {
	path, lasting := keyFile(t), filepath.Join(t.TempDir(), "lasting")
	testutil.CopyFile(t, path, lasting)
	current, old := keys(t, path), keys(t, lasting)
	early := sealed(t, current, start+hour)
	now := start + 365*day
	testutil.OK(t, current.Advance(now))
	wantReadable := func(k *Keys, data []byte) {
		t.Helper()
		_, err := k.Open(nil, 0, []byte("an id"), data)
		testutil.OK(t, err)
	}

	old.SetClock(func() time.Time { return time.UnixMilli(int64(now)) })
	wantReadable(old, sealed(t, current, now+7*day))
	wantReadable(current, sealed(t, old, now+hour))
	wantReadable(old, early) // The clock may be wrong, so it must erase nothing.
	if _, err := old.Seal(nil, 0, nil, nil, now+9*day); !errors.Is(err, ErrFormat) {
		t.Errorf("sealing far ahead of the clock: got %v, want ErrFormat", err)
	}

	testutil.OK(t, old.Advance(now))
	wantReadable(old, sealed(t, current, now))
	if !old.Forgotten(early) {
		t.Error("Advance has kept an expired key")
	}
}

func TestImplausibleClockIsIgnored(t *testing.T) {
	k := keys(t, keyFile(t))
	for _, year := range []int{1900, 2000, 3000} {
		k.SetClock(func() time.Time { return time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC) })
		sealed(t, k, start+7*day)
		if _, err := k.Seal(nil, 0, nil, nil, start+9*day); !errors.Is(err, ErrFormat) {
			t.Errorf("with a clock in %d: got %v, want ErrFormat", year, err)
		}
	}
}
