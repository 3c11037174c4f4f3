// Package npm installs the Node.js packages that tests and benchmarks use.
package npm

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

const installTimeout = 5 * time.Minute

// Install installs packages, each given as NAME@VERSION, into dir/node_modules. If the environment variable
// DISTCACHE_NPM_TAG is set, for example to "latest", that distribution tag replaces each version.
func Install(ctx context.Context, dir string, packages []string) error {
	args := []string{"install", "--no-audit", "--no-fund", "--prefix", dir}
	for _, pinned := range packages {
		args = append(args, withTag(pinned, os.Getenv("DISTCACHE_NPM_TAG")))
	}
	ctx, cancel := context.WithTimeout(ctx, installTimeout)
	defer cancel()
	if out, err := exec.CommandContext(ctx, "npm", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("npm install failed: %w\n%s", err, out[max(0, len(out)-1500):])
	}
	return nil
}

// withTag replaces the version in pinned with tag, unless tag is empty.
func withTag(pinned, tag string) string {
	if tag == "" {
		return pinned
	}
	name := pinned[:strings.LastIndex(pinned, "@")] // A scoped name starts with another "@".
	return name + "@" + tag
}
