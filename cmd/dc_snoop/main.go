// Command dc_snoop relays traffic between distcache clients and a server, and prints their messages. It is a
// command-line wrapper around package snoop: flags.go defines the settings, and run.go handles startup and shutdown.
package main

import (
	"os"

	"github.com/distcache/distcache/cmd/internal/daemon"
)

// main runs dc_snoop. Package daemon ignores SIGPIPE, so traffic is still relayed after the reader of the output (such
// as a pager or head) exits.
func main() { os.Exit(daemon.Main(program, run)) }
