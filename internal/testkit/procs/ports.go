package procs

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
)

// FreeAddresses returns n unused loopback addresses. It never returns the same address twice, even across processes
// that run at the same time. The ports are below the kernel's ephemeral port range, so outgoing connections cannot take
// them later.
func FreeAddresses(n int) ([]string, error) {
	ports.Lock()
	defer ports.Unlock()
	var list []string
	for range 10000 {
		if len(list) == n {
			return list, nil
		}
		ports.next = 20000 + (ports.next-20000+1)%12000
		a := fmt.Sprintf("127.0.0.1:%d", ports.next)
		if claim(a) {
			list = append(list, a)
		}
	}
	return nil, errors.New("no free ports on the loopback")
}

// ports tracks the TCP ports that FreeAddresses has handed out. To reserve a TCP port against other test processes,
// this process binds the UDP port with the same number. The kernel releases that port when the process exits.
var ports = struct {
	sync.Mutex
	next   int
	claims []net.PacketConn
}{next: 20000 + os.Getpid()*16%12000}

// claim tries to reserve address for this process, and reports whether it succeeded. The caller must hold the mutex of
// the ports variable.
func claim(address string) bool {
	mark, err := net.ListenPacket("udp", address)
	if err != nil {
		return false
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		mark.Close()
		return false
	}
	l.Close()
	ports.claims = append(ports.claims, mark)
	return true
}
