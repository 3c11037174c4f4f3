package client

import (
	"time"

	"github.com/distcache/distcache/internal/base/extension"
	"github.com/distcache/distcache/internal/routing/remote"
)

// A connExtension has the methods of a Conn that only the proxy calls; see package extension.
type connExtension struct{ *Conn }

func init() { extension.Register(func(c *Conn) any { return connExtension{c} }) }

var _ remote.Link = connExtension{}

// StateOps implements [remote.Link].
func (c connExtension) StateOps() (n int, said bool) {
	n = int(c.stateOps.Load()) - 1
	return n, n >= 0
}

// LastHeard implements [remote.Link].
func (c connExtension) LastHeard() time.Time {
	return c.createdAt.Add(time.Duration(c.lastHeard.Load()))
}

// Midway implements [remote.Link].
func (c connExtension) Midway() bool { return c.midway.Load() }
