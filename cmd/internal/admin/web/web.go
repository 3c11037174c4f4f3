// Package web serves the live status page of the admin listener, which shows a cluster or a proxy's upstream servers.
// The page's script polls GET /v1/overview, /v1/history, /v1/figures and /v1/tickets. From other hosts, it loads only
// alive.svg, to find another node that responds.
package web

import (
	"bytes"
	"embed"
	"encoding/json"
	"mime"
	"net/http"
	"path"
	"time"
)

//go:embed page.html page.css page.js alive.svg
var files embed.FS

// policy is the page's Content-Security-Policy. It allows only images from other listeners, and forbids embedding the
// page in a frame.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; " +
	"img-src data: http: https:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Handle registers the status page at / on mux, together with its other files.
func Handle(mux interface{ Handle(string, http.Handler) }) {
	mux.Handle("GET /{$}", file("page.html"))
	mux.Handle("GET /page.css", file("page.css"))
	mux.Handle("GET /page.js", file("page.js"))
	mux.Handle("GET /alive.svg", file("alive.svg"))
}

func file(name string) http.Handler {
	content, err := files.ReadFile(name)
	if err != nil {
		panic(err) // cannot happen: the file is embedded
	}
	labels, _ := json.Marshal(requestLabels) // A map of strings always has an encoding.
	content = bytes.Replace(content, []byte("{{requestLabels}}"), labels, 1)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Type", mime.TypeByExtension(path.Ext(name)))
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-cache")
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
	})
}
