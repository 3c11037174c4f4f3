//go:build !linux

package main

import (
	"testing"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
)

func mountNodeDisks(*testing.T, daemons.Config, ...string) []nodeDisk { return nil }
