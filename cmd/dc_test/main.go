// Command dc_test checks that a server of the distcache protocol responds correctly. With -bench it measures throughput
// and latency, and with -resume it tests TLS session resumption. It is a command-line interface to the packages
// loadtest and resumecheck.
package main

import (
	"os"

	"github.com/distcache/distcache/cmd/internal/config"
)

func main() { os.Exit(config.Main(program, run)) }
