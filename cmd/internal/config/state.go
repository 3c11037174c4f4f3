package config

import (
	"os"
	"path/filepath"
	"strings"
)

// StateDir returns the state directory of an installed service: the first entry of $STATE_DIRECTORY, which systemd and
// the container image set. It returns "" for a process started by hand.
func StateDir() string {
	dir, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":")
	return dir
}

// DataDir returns the default data directory: [StateDir] if it is set, and otherwise ./distcache-data.
func DataDir() string {
	if dir := StateDir(); dir != "" {
		return dir
	}
	return "./distcache-data"
}

// AdminAddress returns a node's default admin address, which is the Unix socket admin.sock in dataDir.
func AdminAddress(dataDir string) string {
	path := filepath.Join(dataDir, "admin.sock")
	if !filepath.IsAbs(path) {
		path = "./" + path
	}
	return "UNIX:" + path
}
