package web

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

// elsewhere matches what a browser could fetch from another host. Names of XML's namespaces are no addresses.
var elsewhere = regexp.MustCompile(`(?i)(https?:|wss?:)?//[a-z0-9][^\s"'` + "`" + `]*`)

// The page and all that it names come from here, a browser is held to that, and no text becomes markup.
func TestPage(t *testing.T) {
	mux := http.NewServeMux()
	Handle(mux)
	get := func(path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		return w
	}
	served := map[string]string{"/": "text/html"}
	for _, m := range regexp.MustCompile(`(?:src|href)="([^":]+)"`).FindAllStringSubmatch(get("/").Body.String(), -1) {
		served["/"+m[1]] = "text/"
	}
	if len(served) != 3 {
		t.Errorf("the page names %v", served)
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
		for _, at := range elsewhere.FindAllString(text, -1) {
			if at != "http://www.w3.org/2000/svg" {
				t.Errorf("%s has the address %s", path, at)
			}
		}
		for _, way := range []string{"innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "eval("} {
			if strings.Contains(text, way) {
				t.Errorf("%s uses %s", path, way)
			}
		}
	}
	if w := get("/other"); w.Code != http.StatusNotFound {
		t.Errorf("another path: %d", w.Code)
	}
}
