package main

import (
	"errors"
	"io/fs"
	"os"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/wire"
)

// packagedDir is the data directory of the node that the Debian package and the systemd unit run.
const packagedDir = "/var/lib/distcache"

// findNode is the admin socket of the first of these data directories that has one. If none has, it is the first
// directory's.
func findNode(dirs ...string) (at wire.Address, err error) {
	for _, dir := range dirs {
		if at, err = wire.ParseAddress(config.AdminAddress(dir)); err != nil {
			return at, err
		}
		// A directory that this user may not read may have one.
		if _, err := os.Lstat(at.Path()); !errors.Is(err, fs.ErrNotExist) {
			return at, nil
		}
	}
	return wire.ParseAddress(config.AdminAddress(dirs[0]))
}

// findConnect chooses the node if -connect names none. It returns the address that the operator expects to be used.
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
