package memnet

import (
	"errors"
	"net"
	"os"
	"syscall"
)

// ListenUnix listens on a Unix socket. It creates a real socket file at path, because programs set the file's owner and
// mode, and watch it. So ListenUnix fails like [net.Listen] if the file exists or cannot be created. Closing the
// listener removes the file, unless another listener has replaced it.
func (n *Network) ListenUnix(path string) (net.Listener, error) {
	addr := &net.UnixAddr{Net: "unix", Name: path}
	socket, err := net.ListenUnix("unix", addr)
	if err != nil {
		return nil, err
	}
	socket.SetUnlinkOnClose(false)
	socket.Close()

	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sockets == nil {
		n.sockets = make(map[string]*listener)
	}
	l := n.newListener(addr)
	l.release = func() {
		if n.sockets[path] == l {
			delete(n.sockets, path)
			os.Remove(path)
		}
	}
	n.sockets[path] = l
	return l, nil
}

// findUnix returns the listener of the socket file at path, or nil if the file is stale. The caller holds n.mu.
func (n *Network) findUnix(path string) (*listener, error) {
	_, err := os.Stat(path)
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return nil, os.NewSyscallError("connect", errno)
	}
	return n.sockets[path], err
}
