//go:build !linux

package main

import (
	"testing"

	"github.com/distcache/distcache/internal/testkit/procs"
)

func ownDisks(*testing.T, procs.Config, ...string) []ownDisk { return nil }
