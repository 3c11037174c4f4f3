package store_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

func TestMemoryEvictionPolicy(t *testing.T) {
	m := store.NewMemory(200)
	defer m.Close()
	put := func(db uint8, key string, kind wire.Type, ttl time.Duration) error {
		_, err := m.Commit(background, []wire.Part{{Do: wire.DoStore, DB: db, Key: []byte(key),
			Record: wire.Record{Type: kind, Timeout: ttl}}})
		return err
	}
	want := func(key string) {
		t.Helper()
		if _, err := m.Load(background, []byte(key), true); err != nil {
			t.Fatalf("%s: %v", key, err)
		}
	}
	testutil.OK(t, put(0, "lock", wire.TypeString, 10*time.Minute))
	testutil.OK(t, put(0, "login", wire.TypeString, time.Hour))
	for i := range 2000 {
		if testutil.OK(t, put(0, fmt.Sprint("bot", i), wire.TypeString, time.Hour)); i%50 == 0 {
			want("login")
		}
	}
	for i := range 150 {
		if err := put(1, fmt.Sprint("job", i), wire.TypeHash, 0); (err == store.ErrFull) != (i >= 100) {
			t.Fatalf("job %d: %v, want ErrFull from half of the limit on", i, err)
		}
	}
	for i := range 500 {
		testutil.OK(t, put(2, fmt.Sprint("page", i), wire.TypeString, 0))
	}
	want("lock")
	if n, _ := m.Count(background); n[0].Records != 50 || n[1].Records != 100 || n[2].Records != 50 {
		t.Errorf("got the counts %v, want 50, 100 and 50", n[:3])
	}
}
