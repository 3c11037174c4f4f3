// Package accessrules tests the access rules, passwords and limits through the real programs, with real certificates
// and the admin API. The tests that need no program are in internal/access.
package accessrules
