package config

import (
	"os"
	"path/filepath"
	"strings"
)

// StateDir is the directory that an installed service has for its state: the first one in $STATE_DIRECTORY, which
// systemd sets, as the container image does; empty for what was started by hand.
func StateDir() string {
	dir, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":")
	return dir
}

// DataDir is the default data directory: [StateDir], else ./distcache-data.
func DataDir() string {
	if dir := StateDir(); dir != "" {
		return dir
	}
	return "./distcache-data"
}

// AdminAddress is the default address of the admin listener of a node with that data directory.
func AdminAddress(dataDir string) string {
	path := filepath.Join(dataDir, "admin.sock")
	if !filepath.IsAbs(path) {
		path = "./" + path
	}
	return "UNIX:" + path
}
