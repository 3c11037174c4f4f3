package procs

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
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
	if !canBindTCP(mark.LocalAddr().(*net.UDPAddr).Port) {
		mark.Close()
		return false
	}
	ports.claims = append(ports.claims, mark)
	return true
}

// canBindTCP reports whether the given TCP port of the loopback is free.
//
// It holds syscall.ForkLock, because a child process would otherwise inherit the socket, and occupy the port until it
// calls exec. It cannot use net.Listen, which takes that lock itself on some systems.
func canBindTCP(port int) bool {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return false
	}
	defer syscall.Close(fd)
	// Like net.Listen, ignore connections in the state TIME_WAIT.
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return false
	}
	return syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port}) == nil
}
