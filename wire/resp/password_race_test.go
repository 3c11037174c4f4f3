package resp

import (
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire/store"
)

// TestPasswordRemovedDuringALogin checks that a login fails if SetPasswords runs between its two steps. SetPasswords
// does not see such a connection, and so would leave it open.
func TestPasswordRemovedDuringALogin(t *testing.T) {
	records := store.NewMemory(0)
	defer records.Close()
	s, err := New(Config{Store: records, Password: "old"})
	testutil.OK(t, err)
	defer s.Close()
	sum := hashPassword("old")
	u := s.users.login(defaultUser, sum)
	_, _, err = s.SetPasswords([]string{"new"})
	testutil.OK(t, err)
	if cc := (&clientConn{s: s}); u == nil || cc.recordLogin(u, sum) {
		t.Errorf("want the first step to succeed, and the second to fail; the first has returned %v", u)
	}
}
