package admin_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestHeldWriteMissesTheNextOwner gives a database to another application while a node without a leader holds a write
// of the former owner. That node knows only the proxy, which serves both applications.
func TestHeldWriteMissesTheNextOwner(t *testing.T) {
	for name, takeDatabases := range map[string]func(*site){
		"erase":  func(s *site) { s.do(erasing("shop")) },
		"remove": func(s *site) { s.do(admin.AccessRequest{Do: "remove", Name: "shop"}) },
		"allow": func(s *site) {
			s.do(admin.AccessRequest{Do: "allow", Name: "shop", Rule: access.ApplicationRule([]int{7, 8, 9})})
		},
		"apply": func(s *site) {
			req := applying()
			req.Prune, req.Confirmed = true, []string{"shop", "n1", "n2", "n3"}
			s.apply(req)
		},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			s := startSite(t, 3)
			s.client = s.Admin(s.Leader())
			s.apply(applying("shop"))
			follower := s.Followers()[0]
			shop := s.login(s.AuthProxy("proxy1", follower), "shop", 1)
			shop.Must("SET k v", "DEL k")

			follower.Isolate()
			shop.Send("SET k v")
			synctest.Wait()
			takeDatabases(s)
			s.Change(func(p *access.Policy) {
				p.Rules["blog"] = access.ApplicationRule([]int{1, 2, 3})
				_, _ = p.SetPasswords("blog", []string{passwordOf("blog")})
			})
			follower.Heal()
			synctest.Sleep(10 * time.Second)
			s.wantKeysIn()
		})
	}
}
