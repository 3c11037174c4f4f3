package web

import "cmp"

// requestLabels says what the operations of distcache's own protocol do, for readers who do not know that protocol.
// The keys are the names in JSON responses. A label has at most 24 characters, to fit the table of "dc_admin top".
var requestLabels = map[string]string{
	"distcache add":      "store a TLS session",
	"distcache get":      "read a TLS session",
	"distcache remove":   "delete a TLS session",
	"distcache have":     "health check or lookup",
	"distcache load":     "read a key",
	"distcache store":    "write a key",
	"distcache erase":    "delete a key",
	"distcache clear":    "delete all keys",
	"distcache read":     "read keys",
	"distcache change":   "write keys",
	"distcache scan":     "list keys",
	"distcache count":    "count keys",
	"distcache register": "register a client",
	"distcache once":     "write keys or sessions",
	"distcache execute":  "forwarded Redis command",
	"distcache settle":   "check a write's outcome",
}

// RequestLabel returns the words that the page and "dc_admin top" show for a kind of slow request. Redis and memcached
// commands keep their names.
func RequestLabel(request string) string { return cmp.Or(requestLabels[request], request) }
