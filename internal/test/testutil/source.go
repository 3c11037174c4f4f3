package testutil

import (
	"os"
	"path/filepath"
	"sync"
)

// SourcePath returns the absolute path of name, which is relative to the root of the module.
func SourcePath(name string) string { return filepath.Join(moduleRoot(), name) }

// startDir is the directory of the package under test. It is read before any test can change the working directory.
var startDir, startDirErr = os.Getwd()

var moduleRoot = sync.OnceValue(func() string {
	if startDirErr != nil {
		panic(startDirErr)
	}
	for dir := startDir; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
	}
	panic("no go.mod in or above " + startDir)
})
