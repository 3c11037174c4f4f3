package walfile

import (
	"os"
	"path/filepath"
	"regexp"

	"github.com/hashicorp/raft-wal/metadb"
)

// segmentName matches the names that raft-wal gives to segment files: the first index, and the segment's ID.
var segmentName = regexp.MustCompile(`^[0-9]{20}-[0-9a-f]{16}\.wal$`)

// IsOwnFile reports whether a Log may create a file with the given name in its directory.
func IsOwnFile(name string) bool {
	switch name {
	case metadb.FileName, metadb.FileName + ".tmp", spareName, spareTemp:
		return true
	}
	return segmentName.MatchString(name)
}

// countSegments returns the number of segment files in dir. It avoids filepath.Glob, which ignores I/O errors.
func countSegments(dir string) (n int, err error) {
	files, err := os.ReadDir(dir)
	for _, f := range files {
		if filepath.Ext(f.Name()) == ".wal" {
			n++
		}
	}
	return n, err
}
