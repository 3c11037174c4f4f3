package main

import (
	"errors"
	"io/fs"
	"os"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/wire"
)

// packagedDir is the data directory used by the Debian package and the systemd unit.
const packagedDir = "/var/lib/distcache"

// findNode returns the admin socket address of the first data directory in dirs that contains a socket. If none does,
// it returns the address that the socket would have in dirs[0].
func findNode(dirs ...string) (at wire.Address, err error) {
	for _, dir := range dirs {
		if at, err = wire.ParseAddress(config.AdminAddress(dir)); err != nil {
			return at, err
		}
		// Use this address unless the socket is known not to exist. After an error such as "permission denied", the
		// socket may still be there.
		if _, err := os.Lstat(at.Path()); !errors.Is(err, fs.ErrNotExist) {
			return at, nil
		}
	}
	return wire.ParseAddress(config.AdminAddress(dirs[0]))
}

// findConnect sets o.connect to a local node's admin socket if -connect was not given. It returns the address that the
// operator expects dc_admin to use. The caller prints a notice if it connects to a different address.
func (o *options) findConnect() (usual wire.Address, err error) {
	if len(o.connect) > 0 {
		return o.connect[0], nil
	}
	at, err := findNode(config.DataDir(), packagedDir)
	if err != nil {
		return usual, err
	}
	o.connect = []wire.Address{at}
	return wire.ParseAddress(config.AdminAddress(config.DataDir()))
}
