package interop

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// A sharedPool is a PHP-FPM pool with one worker, whose sites therefore get each other's persistent connections.
type sharedPool struct {
	t     *testing.T
	url   string
	shop  *workload.Conn // a connection that may read the sites' database
	pages int
}

// A pooledPage is the result of testdata/sites/pooled.php, which reads a value and then replaces it.
type pooledPage struct {
	ID   int    // the connection's ID, which the session handler does not reveal
	User string // the reply to ACL WHOAMI, which the session handler does not reveal either
	Read string

	wrote bool // whether the page has replaced the value
}

// pooledClients lists the ways in which pooled.php reaches Redis.
var pooledClients = []string{"pconnect", "Laravel", "session"}

// load loads a page that uses client with password. If leavesWatch is true, the page ends after WATCH.
func (p *sharedPool) load(client, password string, leavesWatch bool) (page pooledPage, err error) {
	p.pages++
	value := fmt.Sprintf("page-%d.", p.pages)
	query := url.Values{"client": {client}, "password": {password}, "value": {value}}
	if leavesWatch {
		query.Set("watch", "1")
	}
	response, err := (&http.Client{Timeout: testutil.Timeout}).Get(p.url + "pooled.php?" + query.Encode())
	if err != nil {
		return page, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || json.Unmarshal(body, &page) != nil {
		return page, fmt.Errorf("the page is %s, %.200q (%v)", response.Status, body, err)
	}
	stored, err := p.shop.Do("MGET", "cart", "PHPREDIS_SESSION:cart")
	page.wrote = strings.Contains(stored, value)
	return page, err
}

func (p *sharedPool) mustLoad(client, password string, leavesWatch bool) pooledPage {
	p.t.Helper()
	page, err := p.load(client, password, leavesWatch)
	testutil.OK(p.t, err)
	return page
}

// TestTwoSitesInOnePool runs two sites with different passwords in one PHP-FPM pool. The site "shop" may write, and
// "viewer" may only read. After its AUTH, no site may act with the other's rights, even if its password is wrong.
func TestTwoSitesInOnePool(t *testing.T) {
	const doc = "/usr/share/doc/"
	needs(t, "openssl", "apache2", doc+"php-fpm", doc+"php-redis", "/usr/share/php/Illuminate/Redis")
	port := startSharedPort(t)
	port.expectWarnings(symptom.KindRefusedRequests)
	shop, viewer := &tenant{account: "shop"}, &tenant{account: "viewer"}
	port.admin(t, "access", "allow", "shop", "-db", "1")
	port.admin(t, "access", "allow", "viewer", "-read-db", "1")
	port.setPasswords(t, shop, "Xq3vT8mK2pW9zR5nB7cD")
	port.setPasswords(t, viewer, "Lh6fJ4sY1gN8uE3aV9kM")
	const wrongPassword = "Tz7bQ2wC5rH9xP4dG6jS"

	pool := &sharedPool{t: t}
	var err error
	pool.shop, err = port.dial(t, shop.password)
	testutil.OK(t, err)
	_, err = pool.shop.Do("SELECT", "1")
	testutil.OK(t, err)
	siteKind{prepare: func(t *testing.T, at endpoints) (instances []instance, _ []*sitePage) {
		instances, pool.url = fpmPool(t, at, 1, "-d", "openssl.cafile="+port.cert)
		return instances, nil
	}}.start(t, endpoints{redis: "127.0.0.1:" + port.port()})
	testutil.Until(t, func() error {
		_, err := pool.load("session", shop.password, false)
		return err
	})

	shared := 0 // how often the viewer is known to have got the shop's connection
	for _, first := range pooledClients {
		for _, second := range pooledClients {
			for _, leavesWatch := range []bool{false, true} {
				round := fmt.Sprintf("%s after %s (WATCH: %v)", second, first, leavesWatch)
				writeAsShop := func() pooledPage {
					page := pool.mustLoad(first, shop.password, leavesWatch)
					if !page.wrote || page.User == "viewer" {
						t.Errorf("%s: the shop's page is %+v, want a write", round, page)
					}
					return page
				}
				before := writeAsShop()
				page := pool.mustLoad(second, viewer.password, false)
				if page.wrote || page.User == "shop" {
					t.Errorf("%s: the viewer has the shop's rights: %+v", round, page)
				}
				if page.ID != 0 && page.ID == before.ID {
					shared++
				}
				if leavesWatch { // The first page may have lost its connection.
					page = pool.mustLoad(second, viewer.password, false)
				}
				if page.Read == "" || page.wrote {
					t.Errorf("%s: the viewer's page is %+v, want only a read", round, page)
				}
				writeAsShop()
				if page := pool.mustLoad(second, wrongPassword, false); page != (pooledPage{}) {
					t.Errorf("%s: a wrong password has got %+v, want nothing", round, page)
				}
			}
		}
	}
	if shared == 0 {
		t.Error("the sites have never shared a connection")
	}

	// The worker keeps its connection during a rotation, and the check of a node must know of it.
	pool.mustLoad("pconnect", viewer.password, false)
	warns := func() bool {
		return strings.Contains(port.admin(t, "check"), "viewer at 127.0.0.1 uses an also-accept")
	}
	port.setPasswords(t, viewer, "Nc8yU3eF7tA2mZ6vK5wR", viewer.password)
	testutil.Eventually(t, "the check names the worker", warns)
	port.setPasswords(t, viewer, viewer.password)
	testutil.Eventually(t, "the warning ends", func() bool { return !warns() })
}
