package compat

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/releases"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tickets"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// TestReleasedPrograms checks that the Go code of the last release works with this module: its examples, the code
// blocks of its guides, and its Caddy module. It takes them from the Git history, and puts them into a module of their
// own, which can import no internal package. testdata/programs adds to that module what runs them.
func TestReleasedPrograms(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	source := sourceOf(t, releases.Last().Commit)
	m := newUserModule(t)
	m.addExamples(source)
	m.addGuides(readManual(t, source))
	m.addCaddyModule(source)

	t.Run("compile", func(t *testing.T) {
		m.goCommand(t, nil, "list", "-export", "-test", "./...")
	})
	t.Run("run", func(t *testing.T) {
		env := append(exampleCluster(t), exampleTickets(t))
		out := m.goCommand(t, env, "test", "-count=1", "-vet=off", "-ldflags=-w", "-timeout=5m", "./...")
		t.Log(out)
	})
}

// A userModule is a Go module in a temporary directory. It depends on this checkout, as a user's program would.
type userModule struct {
	t   *testing.T
	dir string
	// imports maps package names to the paths under which the examples import them.
	imports map[string]string
	// examples is the source of all examples that have been added.
	examples string
}

func newUserModule(t *testing.T) *userModule {
	m := &userModule{t: t, dir: t.TempDir(), imports: map[string]string{}}
	testutil.OK(t, os.CopyFS(m.dir, os.DirFS("testdata/programs")))
	// Unlike a replace directive, a workspace lets the go command reuse the packages that are already compiled.
	m.goCommand(t, nil, "work", "init", ".", "./caddystub", testutil.SourcePath("."))
	return m
}

// goCommand runs the go command in the module, with the additional environment variables env, and returns its output.
func (m *userModule) goCommand(t *testing.T, env []string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir = m.dir
	cmd.Env = slices.Concat(cmd.Environ(), env, []string{"GOWORK=" + filepath.Join(m.dir, "go.work")})
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		if args[0] == "list" {
			out = nil // The names of the packages would only hide the compiler's errors.
		}
		t.Fatalf("go %s, with the programs of %s: %v\n%s%s", args[0], releases.Last().Version, err, out, &stderr)
	}
	return string(out)
}

func (m *userModule) write(name, text string) {
	file := filepath.Join(m.dir, name)
	testutil.OK(m.t, os.MkdirAll(filepath.Dir(file), 0o755))
	testutil.OK(m.t, os.WriteFile(file, []byte(text), 0o644))
}

// addExamples adds the examples of the public packages in the source tree. It copies a file example*_test.go whole,
// unless the file imports an internal package. From any other test file, it takes only the Example functions.
func (m *userModule) addExamples(source string) {
	tree := os.DirFS(source)
	testutil.OK(m.t, fs.WalkDir(tree, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || internal("/"+name) || !strings.HasSuffix(name, "_test.go") {
			return err
		}
		text, err := fs.ReadFile(tree, name)
		if isExampleFile(name) || strings.Contains(string(text), "\nfunc Example") {
			m.addExampleFile(name, string(text))
		}
		return err
	}))
	if m.examples == "" {
		m.t.Fatal("the release has no examples")
	}
}

func isExampleFile(name string) bool { return strings.HasPrefix(path.Base(name), "example") }

func (m *userModule) addExampleFile(name, text string) {
	file := m.parse(text)
	importsInternal := false
	for _, spec := range file.Imports {
		imported, err := strconv.Unquote(spec.Path.Value)
		testutil.OK(m.t, err)
		m.imports[path.Base(imported)] = imported
		importsInternal = importsInternal || internal(imported)
	}
	if isExampleFile(name) && !importsInternal {
		m.examples += text
		m.write(name, text)
		return
	}
	var functions string
	for _, declaration := range file.Decls {
		if f, ok := declaration.(*ast.FuncDecl); ok && strings.HasPrefix(f.Name.Name, "Example") {
			functions += text[f.Pos()-file.FileStart:f.End()-file.FileStart] + "\n"
		}
	}
	m.examples += functions
	m.write(name, m.withImports(file.Name.Name, functions))
}

var goBlock = regexp.MustCompile("(?s)```go\n(.*?)```")

// addGuides adds the Go code blocks of the guides as package guide, except for the blocks that quote an example. It
// makes one change: the code connects to a server that the test starts, instead of the default port.
func (m *userModule) addGuides(manual manual) {
	unindent := strings.NewReplacer("\t", "").Replace
	examples := unindent(m.examples)
	var code string
	for _, block := range goBlock.FindAllStringSubmatch(string(manual), -1) {
		if !strings.Contains(examples, unindent(block[1])) {
			code += block[1]
		}
	}
	code = strings.ReplaceAll(code, `"IP:127.0.0.1:9001"`, "serverAddress")
	m.write("guide/blocks_test.go", m.withImports("guide", code))
}

// addCaddyModule adds contrib/caddy of the source tree, without its tests, which import internal packages.
func (m *userModule) addCaddyModule(source string) {
	files, err := filepath.Glob(filepath.Join(source, "contrib", "caddy", "*.go"))
	testutil.OK(m.t, err)
	for _, file := range files {
		if !strings.HasSuffix(file, "_test.go") {
			text, err := os.ReadFile(file)
			testutil.OK(m.t, err)
			m.write("caddy/"+filepath.Base(file), string(text))
		}
	}
}

// withImports returns a source file of package pkg that has the given declarations, and the imports that they need.
func (m *userModule) withImports(pkg, declarations string) string {
	clause := "package " + pkg + "\n"
	used := map[string]bool{}
	for node := range ast.Preorder(m.parse(clause + declarations)) {
		if selector, ok := node.(*ast.SelectorExpr); ok {
			if name, ok := selector.X.(*ast.Ident); ok && m.imports[name.Name] != "" {
				used[m.imports[name.Name]] = true
			}
		}
	}
	var imports string
	for _, imported := range slices.Sorted(maps.Keys(used)) {
		imports += fmt.Sprintf("import %q\n", imported)
	}
	return clause + imports + declarations
}

func (m *userModule) parse(text string) *ast.File {
	file, err := parser.ParseFile(token.NewFileSet(), "", text, parser.SkipObjectResolution)
	testutil.OK(m.t, err)
	return file
}

// exampleCluster creates certificates and peer addresses for the examples of package raftstore. It returns them as the
// environment variables that testdata/programs/raftstore reads.
func exampleCluster(t *testing.T) (env []string) {
	certs := filepath.Join(t.TempDir(), "certs")
	testutil.OK(t, tlsconf.InitCA(certs, "example", time.Now()))
	for _, name := range []string{"n1", "n2", "n3"} {
		_, err := tlsconf.NewCert(certs, tlsconf.Request{Role: tlsconf.Node, Name: name}, time.Now())
		testutil.OK(t, err)
	}
	addresses, err := procs.FreeAddresses(16)
	testutil.OK(t, err)
	return []string{"EXAMPLE_CERTS=" + certs, "EXAMPLE_ADDRESSES=" + strings.Join(addresses, " ")}
}

// exampleTickets starts a server that has the set of ticket keys "web". It returns the server's address as the
// environment variable that testdata/programs/caddy reads.
func exampleTickets(t *testing.T) string {
	memory := store.NewMemory(0)
	t.Cleanup(func() { memory.Close() })
	_, err := tickets.Create(t.Context(), memory, "web", time.Hour, time.Hour)
	testutil.OK(t, err)
	s, err := server.New(server.Config{Store: memory})
	testutil.OK(t, err)
	l := testutil.Listen(t, "tcp")
	testutil.Serve(t, l, s)
	return "EXAMPLE_TICKETS=IP:" + l.Addr().String()
}
