// Command dc_client is distcache's local proxy. Applications connect to its Unix socket, often for a single request,
// and dc_client forwards their requests to a dc_server over one persistent connection.
//
// It combines the server of package wire/server with the store of package proxy. The settings are in flags.go, and the
// startup and shutdown sequences are in run.go.
package main

import (
	"os"
	"runtime"

	"github.com/distcache/distcache/cmd/internal/daemon"
)

func main() {
	if !hasMaxProcsSetting() {
		runtime.GOMAXPROCS(defaultMaxProcs(runtime.GOMAXPROCS(0)))
	}
	os.Exit(daemon.Main(program, run))
}

func hasMaxProcsSetting() bool { return os.Getenv("GOMAXPROCS") != "" }

// useAllCPUs undoes the limit of defaultMaxProcs. It is for a proxy with -redis-auth, which serves the applications of
// many machines. With a single CPU, one application's script would delay all others.
func useAllCPUs() {
	if !hasMaxProcsSetting() {
		runtime.SetDefaultGOMAXPROCS()
	}
}

// defaultMaxProcs returns the GOMAXPROCS value for a machine with the given number of CPUs: a quarter of them, from 1
// to 4. The proxy does so little work per request that waking another CPU costs more than it saves, and the web server
// on the same machine needs the CPUs.
func defaultMaxProcs(all int) int { return max(1, min(all/4, 4)) }
