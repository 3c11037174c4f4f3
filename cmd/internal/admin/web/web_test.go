package web

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

// externalURL matches a URL that could make a browser contact another host. It also matches XML namespace names, which
// are never fetched.
var externalURL = regexp.MustCompile(`(?i)(https?:|wss?:)?//[a-z0-9][^\s"'` + "`" + `]*`)

// TestPage checks that the page and its assets are served with security headers, refer to no other host, and use no API
// that turns text into markup.
func TestPage(t *testing.T) {
	mux := http.NewServeMux()
	Handle(mux)
	get := func(path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		return w
	}
	served := map[string]string{"/": "text/html"}
	for _, m := range regexp.MustCompile(`(?:src|href)="([^":#]+)"`).FindAllStringSubmatch(get("/").Body.String(), -1) {
		served["/"+m[1]] = "text/"
	}
	if len(served) != 3 {
		t.Errorf("got the files %v, want 3", served)
	}
	for path, kind := range served {
		w := get(path)
		text := w.Body.String()
		if w.Code != http.StatusOK || !strings.HasPrefix(w.Header().Get("Content-Type"), kind) || text == "" {
			t.Errorf("%s: %d, %v", path, w.Code, w.Header())
		}
		for name, want := range map[string]string{"Content-Security-Policy": "default-src 'none'; script-src 'self'; ",
			"X-Content-Type-Options": "nosniff", "Referrer-Policy": "no-referrer"} {
			if got := w.Header().Get(name); !strings.HasPrefix(got, want) {
				t.Errorf("%s: %s is %q", path, name, got)
			}
		}
		for _, at := range externalURL.FindAllString(text, -1) {
			if at != "http://www.w3.org/2000/svg" {
				t.Errorf("%s contains the external URL %s", path, at)
			}
		}
		for _, way := range []string{"innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "eval("} {
			if strings.Contains(text, way) {
				t.Errorf("%s uses %s", path, way)
			}
		}
	}
	if w := get("/other"); w.Code != http.StatusNotFound {
		t.Errorf("unknown path: got status %d, want 404", w.Code)
	}
}
