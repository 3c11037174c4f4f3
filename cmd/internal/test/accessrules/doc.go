// Package accessrules tests the access rules from the outside: clients of all protocols talk to nodes and proxies that
// run on a fake clock. The admin API and real certificates are tested in cmd/dc_server and cmd/dc_admin.
package accessrules
