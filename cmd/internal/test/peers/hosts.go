package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
)

// A host is a network namespace that stands for a machine. Hosts are connected only through a router, which is a host
// too, so no packet can reach the real network.
type host struct {
	namespace *os.File
	ip        string
}

// newHosts returns a router and count hosts that are connected to it. They last until the end of the current scope.
func (l *lab) newHosts(count int) (router host, hosts []host) {
	router = l.newHost("192.0.2.254")
	l.check(inNamespace(router.namespace, func() error {
		return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0)
	}))
	for i := range count {
		h := l.newHost(fmt.Sprint("192.0.2.", i+1))
		link := fmt.Sprint("veth", i)
		l.runIP(router,
			"link add "+link+" type veth peer name eth0 netns "+h.path(),
			"address add "+router.ip+" peer "+h.ip+" dev "+link,
			"link set "+link+" up")
		l.runIP(h,
			"address add "+h.ip+" peer "+router.ip+" dev eth0",
			"link set eth0 up",
			"link set lo up",
			"route add default via "+router.ip)
		hosts = append(hosts, h)
	}
	return router, hosts
}

func (l *lab) newHost(ip string) host {
	namespace, err := newNamespace()
	l.check(err)
	l.cleanup(func() { namespace.Close() })
	return host{namespace, ip}
}

// disconnect makes router silently drop all packets between victim and the others, until reconnect is called.
func (l *lab) disconnect(router, victim host, others []host) (reconnect func()) {
	changeRules := func(verb string) {
		var commands []string
		for _, other := range others {
			commands = append(commands,
				"rule "+verb+" from "+victim.ip+" to "+other.ip+" blackhole",
				"rule "+verb+" from "+other.ip+" to "+victim.ip+" blackhole")
		}
		l.runIP(router, commands...)
	}
	changeRules("add")
	return func() { changeRules("delete") }
}

// runIP runs commands of the program ip on h.
func (l *lab) runIP(h host, commands ...string) {
	args := h.command("ip", "-batch", "-")
	cmd := exec.CommandContext(l.ctx, args[0], args[1:]...)
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		l.check(fmt.Errorf("ip %q: %w: %s", commands, err, out))
	}
}

// path returns the name by which other processes can open the namespace of h.
func (h host) path() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), h.namespace.Fd()) }

// command returns a command line that runs args on h.
func (h host) command(args ...string) []string {
	return append([]string{"nsenter", "--net=" + h.path()}, args...)
}

func (h host) address(port string) string { return net.JoinHostPort(h.ip, port) }

// dial connects from h to a numeric address, within failoverTimeout.
func (h host) dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	dialer := net.Dialer{Timeout: failoverTimeout}
	err = inNamespace(h.namespace, func() (err error) {
		conn, err = dialer.DialContext(ctx, network, address)
		return err
	})
	return conn, err
}
