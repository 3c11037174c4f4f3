// Etcd is the etcd server that "make bench-peers" compares distcache with. The file go.mod pins its version. It is a
// separate module, so that building and checking the benchmark does not compile the server.
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() { etcdmain.Main(os.Args) }
