// Server is a TLS web server that shares session ticket keys with other servers through package tlsresume. Usage:
//
//	server CACHE SET HOST:PORT CERTIFICATE KEY
package main

import (
	"crypto/tls"
	"log"
	"net/http"
	"os"

	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/client/tlsresume"
)

func main() {
	cache, err := client.New(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	certificate, err := tls.LoadX509KeyPair(os.Args[4], os.Args[5])
	if err != nil {
		log.Fatal(err)
	}
	keys := tlsresume.Follow(cache, os.Args[2], nil)
	server := &http.Server{Addr: os.Args[3], TLSConfig: keys.Config(&tls.Config{
		Certificates: []tls.Certificate{certificate},
	})}
	log.Fatal(server.ListenAndServeTLS("", ""))
}
