// Package fronttest is what the tests of front ends share, packages that serve a store in another program's protocol:
// conversations, in which our server is held to what the other program answers; stores that answer when a test says so;
// and connections without a network.
package fronttest
