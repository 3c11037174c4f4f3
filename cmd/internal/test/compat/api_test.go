package compat

import (
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

const module = "github.com/distcache/distcache"

// publicPackages returns the packages of this module that other modules can import.
func publicPackages(t *testing.T) (packages []*types.Package) {
	t.Helper()
	cmd := exec.Command("go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Name}} {{.Export}}", "./...")
	cmd.Dir, cmd.Stderr = testutil.SourcePath("."), os.Stderr
	out, err := cmd.Output()
	testutil.OK(t, err)
	export, public := map[string]string{}, []string{}
	for line := range strings.Lines(string(out)) {
		path, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		name, file, _ := strings.Cut(rest, " ") // The path of the file may have spaces.
		export[path] = file
		if strings.HasPrefix(path, module+"/") && name != "main" && !internal(path) && file != "" {
			public = append(public, path)
		}
	}
	load := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(export[path])
	})
	for _, path := range public {
		p, err := load.Import(path)
		testutil.OK(t, err)
		packages = append(packages, p)
	}
	return packages
}

func internal(path string) bool { return strings.Contains(path+"/", "/internal/") }
