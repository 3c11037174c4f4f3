package config

import (
	"runtime"
	"runtime/debug"
)

// release is the version string. The linker sets it from VERSION in the Makefile.
var release string

// Release returns the version of the running program. It prefers the version set by the linker, then the module version
// in Go's build information (as recorded by "go install"), and falls back to "devel".
func Release() string {
	if release != "" {
		return release
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return info.Main.Version
	}
	return "devel"
}

// Version returns [Release] followed by the Go version, operating system and architecture.
func Version() string {
	return Release() + " (" + runtime.Version() + ", " + runtime.GOOS + "/" + runtime.GOARCH + ")"
}
