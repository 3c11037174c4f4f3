package admin_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

var cacheLimit = raftstore.Limit{MaxBytes: mebibyte, AllowFlush: true}

// applying returns a request for proxies and the named applications, whose databases follow each other.
func applying(names ...string) admin.ApplyRequest {
	req := admin.ApplyRequest{Default: "none", Rules: map[string]access.Rule{"proxy*": servesAll},
		Passwords: map[string][]string{}, Limits: map[int]raftstore.Limit{}}
	for i, name := range names {
		req.Rules[name] = access.ApplicationRule([]int{3*i + 1, 3*i + 2, 3*i + 3})
		req.Passwords[name], req.Limits[3*i+2] = []string{passwordOf(name)}, cacheLimit
	}
	return req
}

// apply sends req, which must succeed.
func (s *site) apply(req admin.ApplyRequest) admin.Applied {
	s.T.Helper()
	result, err := s.client.ApplyAccess(s.Context(), req)
	testutil.OK(s.T, err)
	return result
}

// wantRefusal checks that req fails with text, and leaves the rules as they are.
func (s *site) wantRefusal(req admin.ApplyRequest, text string) {
	s.T.Helper()
	defer s.wantNoChange()()
	if _, err := s.client.ApplyAccess(s.Context(), req); err == nil || !strings.Contains(err.Error(), text) {
		s.T.Errorf("got the error %v, want %q", err, text)
	}
}

func TestApplyIsOneCommit(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, 1)
		var names []string
		limits := make(map[uint8]raftstore.Limit)
		for i := range 21 {
			names, limits[uint8(3*i+2)] = append(names, fmt.Sprint("app", i)), cacheLimit
		}
		req := applying(names...)
		for i := range 1000 { // The request is then larger than those of other routes may be.
			req.Rules[fmt.Sprintf("machine-%056d", i)] = access.Rule{}
		}
		commits := 0
		s.BeforeCommit = func() error {
			commits++
			return nil
		}
		req.DryRun = true
		wantEqual(t, []any{s.apply(req).Changed, commits}, []any{true, 0})
		req.DryRun = false
		wantEqual(t, []any{s.apply(req).Changed, commits}, []any{true, 1})
		wantEqual(t, []any{s.apply(req).Changed, commits}, []any{false, 1})
		s.WantLimits("afterwards", limits)
		s.login(s.Direct(""), "app20", 63).Must("SET a b")
		s.wantRefusal(admin.ApplyRequest{Default: "none", Prune: true, ConfirmAll: true}, "no rule")
	})
}

func TestApplyPrunes(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, 1)
		s.apply(applying("shop", "blog"))
		s.do(admin.AccessRequest{Do: "block", Name: "thief"})
		s.Store("k", 4)
		subscribers := []byte(internalkey.PrivateSubscribers("blog"))
		_, err := s.Leader().Put(s.Context(), subscribers, wire.Record{Value: []byte("v")}, wire.Condition{})
		testutil.OK(t, err)

		req := applying("shop")
		wantEqual(t, s.apply(req).Unlisted, []string{"blog", "db5"})
		req.Prune, req.Confirmed = true, []string{"shop"}
		s.wantRefusal(req, "blog: loses database 4")
		req.Confirmed = []string{"blog"}
		s.apply(req)
		p := s.Policy()
		wantEqual(t, []any{len(p.Rules), p.CountPasswords(), p.Blocked},
			[]any{2, map[string]int{"shop": 1}, []string{"thief"}})
		s.wantKeysIn(4)
		s.WantLimits("after pruning", map[uint8]raftstore.Limit{2: cacheLimit, 5: cacheLimit})
		if _, err := s.Leader().Load(s.Context(), subscribers, false); err != wire.NotOK {
			t.Errorf("the counts of the pruned rule's subscribers: got %v, want none", err)
		}

		// The next owner gets no keys by accident, and starts a tenure of its own, which a restore will notice.
		earlier, err := s.Leader().Load(s.Context(), []byte(internalkey.Access), true)
		testutil.OK(t, err)
		req = applying("shop", "blog")
		s.wantRefusal(req, "blog: gains database 4")
		req.ConfirmAll = true
		s.apply(req)
		wantEqual(t, s.Policy().Handovers(earlier.Value, []int{1, 4}),
			[]access.Handover{{Databases: []int{4}, To: "blog"}})
	})
}

func TestApplyRotatesAPasswordBehindAProxy(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, 2)
		req := applying("shop")
		s.apply(req)
		proxy := s.AuthProxy("proxy1")
		worker := s.login(proxy, "shop", 1)
		s.login(s.Direct("", s.Followers()[0]), "shop", 1).Must("QUIT") // Both nodes then list the name.
		s.login(s.Direct("", s.Leader()), "shop", 1).Must("QUIT")
		newPassword := passwordOf("tomorrow")
		begin := func() {
			req.Passwords["shop"] = []string{newPassword, passwordOf("shop")}
			s.apply(req)
			req.Passwords["shop"] = []string{newPassword}
		}
		begin()
		synctest.Sleep(5 * time.Second)
		worker.Must("SET a b")
		for _, s.client = range []*admin.Client{s.client, s.Admin(s.Leader())} { // The proxy reports to only one node.
			s.wantRefusal(req, "shop: loses a password")
		}
		worker.Must("AUTH " + newPassword)
		synctest.Sleep(5 * time.Second)
		wantEqual(t, s.apply(req).Changes, []string{"shop: removed 1 password"})
		worker.Must("SET a b")

		begin()
		s.login(proxy, "shop", 1).Must("QUIT") // A page connects only briefly.
		synctest.Sleep(5 * time.Second)
		s.wantRefusal(req, "shop: loses a password")
	})
}

func TestApplyPlansAgainAfterAConcurrentChange(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, 1)
		s.BeforeCommit = func() error {
			s.BeforeCommit = nil
			s.do(adding("blog", 0))
			return nil
		}
		_, err := s.client.ApplyAccess(s.Context(), applying("shop"))
		if err == nil || !strings.Contains(err.Error(), "shop would share databases (1,2,3) with blog") {
			t.Errorf("got the error %v", err)
		}
		s.WantLimits("after the refusal", map[uint8]raftstore.Limit{})
	})
}

func TestApplyRemovesALimitThatHasTwoRecords(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, 1)
		s.BeforeCommit = func() error { // This is what a concurrent "dc_admin limit" commits.
			key := dblimit.Limit{MaxKeys: 1}.Key(2)
			_, err := s.Leader().Commit(s.Context(), []wire.Part{{Do: wire.DoStore, Key: key}})
			return err
		}
		req := applying("shop")
		s.apply(req)
		s.BeforeCommit = nil
		s.WantLimits("after the race", map[uint8]raftstore.Limit{2: cacheLimit})
		req.Limits[2] = raftstore.Limit{}
		s.apply(req)
		s.WantLimits("after the removal", map[uint8]raftstore.Limit{})
	})
}

func TestAddComparesAllPasswords(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, 1)
		main, old := passwordOf("shop"), passwordOf("yesterday")
		req := adding("shop", 0)
		req.Passwords = []string{main, old}
		s.do(req)
		defer s.wantNoChange()()
		s.do(req)
		for _, req.Passwords = range [][]string{{main}, {old, main}, {main, old, passwordOf("another")}} {
			s.wantError(req, http.StatusPreconditionFailed, "differ from the file's")
		}
	})
}
