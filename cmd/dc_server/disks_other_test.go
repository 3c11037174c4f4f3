//go:build !linux

package main

import (
	"testing"

	"github.com/distcache/distcache/internal/testkit/procs"
)

func mountNodeDisks(*testing.T, procs.Config, ...string) []nodeDisk { return nil }
