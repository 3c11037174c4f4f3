//go:build !linux

package main

import (
	"testing"

	"github.com/distcache/distcache/internal/e2e/daemons"
)

func mountNodeDisks(*testing.T, daemons.Config, ...string) []nodeDisk { return nil }
