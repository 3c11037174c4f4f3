package raftstore_test

import (
	"os"
	"path/filepath"
	"time"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/raftstore"
)

// prepareCluster creates what Example needs for the named nodes: free peer addresses, certificates, and a parent
// directory for their data. remove deletes the files.
func prepareCluster(names ...string) (members []raftstore.Node, certs, data string, remove func()) {
	dir, err := os.MkdirTemp("", "")
	must(err)
	certs, data = filepath.Join(dir, "certs"), filepath.Join(dir, "data")
	must(os.Mkdir(data, 0o700))
	must(tlsconf.InitCA(certs, "example", time.Now()))
	free, err := procs.FreeAddresses(len(names))
	must(err)
	for i, name := range names {
		_, err := tlsconf.NewCert(certs, tlsconf.Request{Role: tlsconf.Node, Name: name}, time.Now())
		must(err)
		members = append(members, raftstore.Node{Name: name, Address: free[i]})
	}
	return members, certs, data, func() { os.RemoveAll(dir) }
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
