// Command dc_admin manages a distcache cluster. It shows the state of the nodes, changes the membership, backs up and
// restores data, and manages certificates and keys.
//
// Most commands talk to a node's admin listener; package cmd/internal/admin describes that HTTP API. The list of
// commands is in run.go, and the global flags are in options.go. Each command is in a file named after it, with its
// own flags.
package main

import (
	"os"

	"github.com/distcache/distcache/cmd/internal/config"
)

func main() { os.Exit(config.Main(program, run)) }
