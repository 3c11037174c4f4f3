// Package web is the page of the admin listener: a cluster, or the servers of a proxy, at a glance. Its script draws
// what GET /v1/overview, /v1/history and /v1/figures answer. The page loads nothing from other hosts.
package web

import (
	"bytes"
	"embed"
	"mime"
	"net/http"
	"path"
	"time"
)

//go:embed page.html page.css page.js
var files embed.FS

// policy lets a browser load nothing but these files and what the same listener answers, and show the page in no other.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Handle adds the page at / and what belongs to it.
func Handle(mux interface{ Handle(string, http.Handler) }) {
	mux.Handle("GET /{$}", file("page.html"))
	mux.Handle("GET /page.css", file("page.css"))
	mux.Handle("GET /page.js", file("page.js"))
}

func file(name string) http.Handler {
	content, err := files.ReadFile(name)
	if err != nil {
		panic(err) // it is embedded
	}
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
