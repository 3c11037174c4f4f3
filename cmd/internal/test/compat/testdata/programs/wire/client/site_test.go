package client_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/distcache/distcache/wire/store"
)

// TestSite runs the web site of Example_logins. "go test" only compiles that example, because it never returns.
func TestSite(t *testing.T) {
	memory := store.NewMemory(0)
	defer memory.Close()
	handler := site{logins: memory, authenticate: checkPassword}.handler()
	var cookie string
	post := func(path, form string, want int) *httptest.ResponseRecorder {
		t.Helper()
		request := httptest.NewRequest("POST", path, strings.NewReader(form))
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		request.Header.Set("Cookie", cookie)
		response := httptest.NewRecorder()
		handler.ServeHTTP(response, request)
		if response.Code != want {
			t.Fatalf("POST %s: got status %d, want %d", path, response.Code, want)
		}
		return response
	}

	login := post("/login", "user=u1&password=example", http.StatusOK)
	cookie, _, _ = strings.Cut(login.Header().Get("Set-Cookie"), ";")
	if page := post("/cart", "item=tea", http.StatusOK).Body.String(); page != "u1 [tea]\n" {
		t.Errorf("got the page %q", page)
	}
	post("/logout", "", http.StatusOK)
	post("/cart", "", http.StatusUnauthorized)
}
