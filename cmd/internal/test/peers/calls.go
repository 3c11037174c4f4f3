package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	redisconn "github.com/distcache/distcache/internal/test/workload"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// The MGET of a callsBench reads this number of keys, whose values have this number of bytes.
const (
	callKeys      = 100
	callValueSize = 100
)

// A callsBench measures two calls that web pages make besides reading and writing a session: an MGET, and a new TLS
// connection with AUTH. One client makes them, to a proxy in front of three nodes, and to one Valkey server.
type callsBench struct {
	*lab
	duration time.Duration
	files    tlsconf.Files
	client   *tls.Config
	table    *comparison
}

// A tlsSystem is a system that also has a TLS port, whose clients use workerName and workerPassword.
type tlsSystem struct {
	*system
	tlsAddress string
}

func callsFlags(set *config.Set) func(*lab) {
	b := callsBench{duration: 2 * time.Second}
	set.Duration(&b.duration, "duration", "measurement time per call and round")
	return func(l *lab) {
		b.lab = l
		b.table = l.newTable("Single calls of one client: through a proxy to three nodes, or to one Valkey server")
		b.issueCertificate()
		var systems []tlsSystem
		for _, build := range l.builds {
			systems = append(systems, b.startCluster(build))
		}
		if l.installed("valkey-server", valkeyPackage) {
			systems = append(systems, b.startValkey())
		}
		alternate(l, systems, b.measureMGET)
		alternate(l, systems, b.measureConnections)
	}
}

// issueCertificate creates the certificate of all servers, and the client's configuration. The client resumes no
// session, and offers one key exchange, so that all servers do the same work.
func (b *callsBench) issueCertificate() {
	ca := b.tempDir()
	b.check(tlsconf.InitCA(ca, "bench", time.Now()))
	request := tlsconf.Request{Role: tlsconf.Node, Name: "server", Hosts: []string{"127.0.0.1"}}
	dir, err := tlsconf.NewCert(ca, request, time.Now())
	b.check(err)
	b.files = tlsconf.Dir(dir)
	bundle, err := os.ReadFile(b.files.CA)
	b.check(err)
	b.client = &tls.Config{RootCAs: x509.NewCertPool(), CurvePreferences: []tls.CurveID{tls.X25519}}
	b.client.RootCAs.AppendCertsFromPEM(bundle)
}

func (b *callsBench) startCluster(build build) tlsSystem {
	s := tlsSystem{b.startNodes(build, nodes, "-listener-name", clientName), b.freeAddress()}
	leader := s.leader().Admin()
	defer leader.Close()
	for _, request := range passwordRequests {
		// A new cluster refuses passwords until it has raised its level.
		b.until(func() error {
			_, err := leader.Access(b.ctx, request)
			return err
		})
	}
	b.turnOnProxyCache(s.system)
	s.producers = s.startProxy(build, s.nodes, "-redis-auth", "TLS:"+s.tlsAddress,
		"-redis-auth-cert", b.files.Cert, "-redis-auth-key", b.files.Key)
	s.awaitWritesAt(s.producers)
	return s
}

func (b *callsBench) startValkey() tlsSystem {
	address := b.freeAddress()
	_, port, _ := strings.Cut(address, ":")
	return tlsSystem{b.startSingle("Valkey", "valkey-server", "--tls-port", port, "--tls-auth-clients", "no",
		"--tls-cert-file", b.files.Cert, "--tls-key-file", b.files.Key,
		"--user", workerName, "on", ">"+workerPassword, "~*", "+@all"), address}
}

func (b *callsBench) measureMGET(s tlsSystem) {
	mset, mget := []string{"MSET"}, []string{"MGET"}
	for i := range callKeys {
		key := fmt.Sprint("cache:", i)
		mset, mget = append(mset, key, strings.Repeat("x", callValueSize)), append(mget, key)
	}
	for _, db := range []struct {
		number int
		about  string
	}{{benchmarkDB, ""}, {cachedDB, ", -proxy-cache"}} {
		conn := b.dial(s.producers, 1)[0]
		for _, command := range [][]string{{"SELECT", fmt.Sprint(db.number)}, mset} {
			_, err := conn.Do(command...)
			b.check(err)
		}
		b.measure(s, fmt.Sprintf("MGET of %d keys%s", callKeys, db.about), func() error {
			_, err := conn.Do(mget...)
			return err
		})
	}
}

func (b *callsBench) measureConnections(s tlsSystem) {
	call := func() error { return b.authenticate(s.tlsAddress) }
	b.until(call)
	b.measure(s, "TLS connection with AUTH", call)
}

// authenticate opens a TLS connection, sends AUTH, and closes the connection after the reply.
func (b *callsBench) authenticate(address string) error {
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: requestTimeout}, "tcp", address, b.client)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = redisconn.NewConn(conn, requestTimeout).Do("AUTH", workerName, workerPassword)
	return err
}

// measure repeats call for one round, and adds its cost to the table.
func (b *callsBench) measure(s tlsSystem, what string, call func() error) {
	cpu := func() (sum time.Duration) {
		for _, p := range slices.Concat(s.servers, s.proxies) {
			sum += b.usageOf(p).CPU
		}
		return sum
	}
	s.meter(b.table, s.name, what, func() (calls float64) {
		before, began := cpu(), time.Now()
		for ; calls == 0 || time.Since(began) < b.duration; calls++ {
			b.check(call())
		}
		b.table.add(s.name, what+": elapsed µs", float64(time.Since(began).Microseconds())/calls)
		b.table.add(s.name, what+": CPU µs, all servers", float64((cpu()-before).Microseconds())/calls)
		return calls
	})
}
