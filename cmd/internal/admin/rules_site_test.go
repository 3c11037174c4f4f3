package admin_test

import (
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/test/adminsite"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// secret is part of every password.
const secret = "hush"

func passwordOf(name string) string { return "the-" + secret + "-password-of-" + name }

// A site is a cluster that a test administers through one node, which is a follower if there is one.
type site struct {
	*adminsite.Site
	client *admin.Client
}

func startSite(t *testing.T, nodes int, change ...func(*raftstore.Config)) *site {
	s := &site{Site: adminsite.Start(t, nodes, change...)}
	s.client = s.Admin(append(s.Followers(), s.Leader())[0])
	t.Cleanup(func() {
		if strings.Contains(s.Audit.String()+s.Log.String(), secret) {
			t.Error("a log has a password")
		}
	})
	return s
}

func adding(name string, cacheBytes int64) admin.AccessRequest {
	return admin.AccessRequest{Do: "add", Name: name, Passwords: []string{passwordOf(name)}, CacheBytes: cacheBytes}
}

func erasing(name string) admin.AccessRequest {
	return admin.AccessRequest{Do: "remove", Name: name, Erase: true}
}

func dryRun(req admin.AccessRequest) admin.AccessRequest {
	req.DryRun = true
	return req
}

// do sends req, which must succeed.
func (s *site) do(req admin.AccessRequest) admin.Access {
	s.T.Helper()
	result, err := s.client.Access(s.Context(), req)
	testutil.OK(s.T, err)
	return result
}

// wantError sends req, which must fail with the given status, and with text in the message or the hint.
func (s *site) wantError(req admin.AccessRequest, code int, text string) {
	s.T.Helper()
	_, err := s.client.Access(s.Context(), req)
	e, ok := errors.AsType[*admin.Error](err)
	if !ok || e.Code != code || !strings.Contains(e.Message+"\n"+e.Hint, text) {
		s.T.Errorf("%v: got %#v, want status %d and %q", req, err, code, text)
	}
}

// wantConflict checks that req fails with text, and leaves the rules as they are.
func (s *site) wantConflict(req admin.AccessRequest, text string) {
	s.T.Helper()
	defer s.wantNoChange()()
	s.wantError(req, http.StatusConflict, text)
}

// wantNoChange returns a function that fails the test if the rules have been written meanwhile.
func (s *site) wantNoChange() (check func()) {
	version := func() uint64 {
		r, err := s.Leader().Load(s.Context(), []byte(internalkey.Access), false)
		if err != wire.NotOK {
			testutil.OK(s.T, err)
		}
		return r.Version
	}
	before := version()
	return func() {
		s.T.Helper()
		if version() != before {
			s.T.Error("the rules have been written")
		}
	}
}

// login connects to e with the password of name, and selects db.
func (s *site) login(e testsite.Endpoint, name string, db int) fronttest.RedisConn {
	s.T.Helper()
	c := s.DialAuth(e)
	c.Must("AUTH "+name+" "+passwordOf(name), fmt.Sprint("SELECT ", db))
	return c
}

func (s *site) wantKeysIn(databases ...int) {
	s.T.Helper()
	if got := s.WithKeys(); !slices.Equal(got, databases) {
		s.T.Errorf("the databases %v hold keys, want %v", got, databases)
	}
}

func wantEqual[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
