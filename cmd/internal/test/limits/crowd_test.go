package limits

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/distcache/distcache/internal/test/workload"
)

// This file has the steps in which thousands of clients each need tens of kilobytes at the same time.

// crowdKey returns the key number n of a page cache.
func crowdKey(n int) string { return fmt.Sprintf("page:%0395d", n) }

// fillForCrowd stores the keys of a crowd of 1,000, and fills the rest of the memory.
func (r *fullRun) fillForCrowd(ctx context.Context) error {
	if err := r.store(ctx, 0, crowdKey, "v", 1000); err != nil {
		return err
	}
	return r.fillQuickly(ctx, longKey)
}

// A crowd is a number of clients of one listener.
type crowd struct {
	size    int
	address string
	tls     *tls.Config // tls is nil for plain TCP.
	// isOverload is true if the clients send more than a server need handle within its timeout, so that some of
	// their commands may be refused or time out. Such a crowd leaves out the steps that a smaller crowd tests as well.
	isOverload bool
}

// setPage returns the command that writes size bytes to the page number n.
func setPage(n, size int) []string { return []string{"SET", crowdKey(n), strings.Repeat("v", size)} }

// writeSteps returns the crowd's writes at the process with the given name.
func (c crowd) writeSteps(name string) []step {
	each := func(what string, rounds ...func(n int) [][]string) step {
		return step{name + ": " + what, func(ctx context.Context) error { return c.send(ctx, rounds) }}
	}
	steps := []step{
		{name + ": fall silent", c.fallSilent},
		each("queue 60 kB in transactions",
			func(n int) [][]string { return [][]string{{"MULTI"}, setPage(n, 20_000), setPage(n, 20_000)} },
			func(n int) [][]string { return [][]string{setPage(n, 20_000), {"EXEC"}} }),
	}
	if !c.isOverload {
		steps = append(steps,
			each("append to 20 kB", func(n int) [][]string { return [][]string{{"APPEND", crowdKey(n), "v"}} }),
			each("write 100 kB", func(n int) [][]string { return [][]string{setPage(n, 100_000)} }))
	}
	return append(steps, each("write 60 kB", func(n int) [][]string { return [][]string{setPage(n, 60_000)} }))
}

// steps is like writeSteps, but the crowd then reads its pages too.
func (c crowd) steps(name string) []step {
	return append(c.writeSteps(name), step{name + ": leave replies unread", c.leaveUnread})
}

// dial opens a connection, which closes when ctx is done.
func (c crowd) dial(ctx context.Context) (*workload.Conn, error) {
	raw, err := new(net.Dialer).DialContext(ctx, "tcp", c.address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { raw.Close() })
	nc := raw
	if c.tls != nil {
		nc = tls.Client(raw, c.tls)
	}
	conn := workload.NewConn(nc, stepTimeout)
	_, err = conn.Do("ECHO", "hello") // PING would fail while a member catches up.
	return conn, err
}

// connect opens the crowd's connections, and calls f. One more client must then save a session, before the crowd
// leaves.
func (c crowd) connect(ctx context.Context, f func([]*workload.Conn) error) error {
	user, err := c.dial(ctx)
	if err != nil {
		return err
	}
	crowdCtx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	conns := make([]*workload.Conn, c.size)
	for i := range conns {
		if conns[i], err = c.dial(crowdCtx); err != nil {
			return err
		}
	}
	if err := f(conns); err != nil {
		return err
	}
	session := [][]string{{"SET", crowdKey(0), strings.Repeat("v", 12_000)}, {"GET", crowdKey(0)}}
	if err := roundTrip(user, session); err != nil {
		return fmt.Errorf("saving a session: %w", err)
	}
	disconnect()
	return await(ctx, "the crowd to leave", func() (bool, error) {
		info, err := user.Do("INFO", "clients")
		return strings.Contains(info, "connected_clients:1\r"), err
	})
}

// roundTrip sends a pipeline, and returns the first error among its replies.
func roundTrip(conn *workload.Conn, commands [][]string) error {
	err := conn.Send(commands...)
	for i := 0; i < len(commands) && err == nil; i++ {
		_, err = conn.Receive()
	}
	return err
}

// send lets all clients send their pipelines at once, one round after another. No command may fail, except in an
// overload.
func (c crowd) send(ctx context.Context, rounds []func(n int) [][]string) error {
	return c.connect(ctx, func(conns []*workload.Conn) error {
		var group errgroup.Group
		for n, conn := range conns {
			group.Go(func() error {
				for _, round := range rounds {
					err := roundTrip(conn, round(n))
					if c.isOverload && isRefusal(err, "OVERLOADED", "UNAVAILABLE", "INDOUBT") {
						conn.Close() // The client gives up, perhaps within a transaction.
						return nil
					}
					if err != nil {
						return err
					}
				}
				return nil
			})
		}
		return group.Wait()
	})
}

// writeDuring lets all clients write 100 kB, and calls event once the first of them has got its reply.
func (c crowd) writeDuring(ctx context.Context, event func(context.Context) error) error {
	return c.connect(ctx, func(conns []*workload.Conn) error {
		var group errgroup.Group
		var once sync.Once
		for n, conn := range conns {
			group.Go(func() error {
				err := roundTrip(conn, [][]string{setPage(n, 100_000)})
				once.Do(func() { err = errors.Join(err, event(ctx)) })
				return err
			})
		}
		return group.Wait()
	})
}

// leaveUnread lets all clients ask for pages that they do not read.
func (c crowd) leaveUnread(ctx context.Context) error {
	const pages = 8
	return c.connect(ctx, func(conns []*workload.Conn) error {
		for n, conn := range conns {
			if err := conn.Send(slices.Repeat([][]string{{"GET", crowdKey(n)}}, pages)...); err != nil {
				return err
			}
		}
		return nil
	})
}

// fallSilent cuts all clients off in the middle of a page.
func (c crowd) fallSilent(ctx context.Context) error {
	partial := "*3\r\n$3\r\nSET\r\n$4\r\npage\r\n$60000\r\n" + strings.Repeat("v", 50_000)
	return c.connect(ctx, func(conns []*workload.Conn) error {
		for _, conn := range conns {
			if err := conn.SetWriteDeadline(time.Now().Add(stepTimeout)); err != nil {
				return err
			}
			if _, err := conn.Write([]byte(partial)); err != nil {
				return err
			}
		}
		return nil
	})
}

// useTLS gives each member a certificate and a Redis listener with TLS. Call it before the members start.
func (r *fullRun) useTLS(ctx context.Context) error {
	ca := filepath.Join(r.dir, "ca")
	if err := r.dcAdmin(ctx, "certs", "init", ca); err != nil {
		return err
	}
	for _, n := range r.members {
		if err := r.dcAdmin(ctx, "certs", "new", ca, "node", n.Name, "127.0.0.1"); err != nil {
			return err
		}
	}
	if err := r.dcAdmin(ctx, "certs", "new", ca, "client", "web"); err != nil {
		return err
	}
	web := filepath.Join(ca, "web")
	certificate, err := tls.LoadX509KeyPair(filepath.Join(web, "cert.pem"), filepath.Join(web, "key.pem"))
	if err != nil {
		return err
	}
	authority, err := os.ReadFile(filepath.Join(web, "ca.pem"))
	if err != nil {
		return err
	}
	r.certs = ca
	r.clientTLS = &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: x509.NewCertPool(),
		ServerName: "127.0.0.1"}
	if !r.clientTLS.RootCAs.AppendCertsFromPEM(authority) {
		return errors.New("ca.pem has no certificate")
	}
	return nil
}
