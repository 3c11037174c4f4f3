package compat

import (
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestExportedNames compares the exported names of the public packages with the golden file testdata/exported, so that
// a reviewer sees each name that a change adds or removes. Run "make api" to update the file.
func TestExportedNames(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	var now []string
	for _, p := range publicPackages(t) {
		for name := range exportedNames(p) {
			now = append(now, strings.TrimPrefix(p.Path(), module+"/")+"."+name)
		}
	}
	slices.Sort(now)
	if flag.Lookup("update").Value.String() == "true" {
		testutil.Golden(t, "exported", strings.Join(now, "\n")+"\n")
	}

	golden := readLines(t, "testdata/exported")
	for _, name := range now {
		if !slices.Contains(golden, name) {
			t.Errorf(`%s is new: hide it, or run "make api" if users need it`, name)
		}
	}
	for _, name := range golden {
		if !slices.Contains(now, name) {
			t.Errorf(`%s is gone: run "make api" if that is intended`, name)
		}
	}
}

// exportedNames returns the exported names of p, such as "Open". It includes the exported fields and methods of its
// types, such as "Store.Add". Promoted fields are listed only for the type that declares them.
func exportedNames(p *types.Package) map[string]types.Object {
	names := map[string]types.Object{}
	for _, name := range p.Scope().Names() {
		o := p.Scope().Lookup(name)
		if !o.Exported() {
			continue
		}
		names[name] = o
		if _, isType := o.(*types.TypeName); isType {
			for _, member := range members(o.Type()) {
				names[name+"."+member.Name()] = member
			}
		}
	}
	return names
}

// members returns the exported methods and fields of t, including the fields of unexported structs that it embeds.
func members(t types.Type) (list []types.Object) {
	methods := types.NewMethodSet(types.NewPointer(t))
	if types.IsInterface(t) {
		methods = types.NewMethodSet(t)
	}
	for m := range methods.Methods() {
		list = append(list, m.Obj())
	}
	list = append(list, fields(t)...)
	return slices.DeleteFunc(list, func(o types.Object) bool { return !o.Exported() })
}

func fields(t types.Type) (list []types.Object) {
	if pointer, ok := t.(*types.Pointer); ok {
		t = pointer.Elem()
	}
	if s, ok := t.Underlying().(*types.Struct); ok {
		for f := range s.Fields() {
			list = append(list, f)
			if f.Embedded() && !f.Exported() {
				list = append(list, fields(f.Type())...)
			}
		}
	}
	return list
}

// TestNoInternalTypes checks that the public API shows no internal type: not as an alias, an embedded type, a field, or
// in a signature. "go doc" cannot describe such a type, and any change of it would change the API.
func TestNoInternalTypes(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	for _, p := range publicPackages(t) {
		for name, o := range exportedNames(p) {
			if found := internalPart(o); found != nil {
				t.Errorf("%s.%s exposes %s.%s", p.Name(), name, found.Pkg().Path(), found.Name())
			}
		}
	}
}

// internalPart returns a name of an internal package that the exported name o exposes, or nil if there is none.
func internalPart(o types.Object) types.Object {
	if isInternal(o) { // o is a promoted field or method.
		return o
	}
	parts := []types.Type{o.Type()}
	if _, isType := o.(*types.TypeName); isType {
		parts = append(parts, o.Type().Underlying())
	}
	for seen := map[types.Type]bool{}; len(parts) > 0; parts = parts[1:] {
		t := parts[0]
		if named, ok := t.(interface{ Obj() *types.TypeName }); ok && isInternal(named.Obj()) {
			return named.Obj()
		}
		if !seen[t] {
			seen[t] = true
			parts = append(parts, partsOf(t)...)
		}
	}
	return nil
}

func isInternal(o types.Object) bool {
	return o.Pkg() != nil && strings.HasPrefix(o.Pkg().Path(), module) && internal(o.Pkg().Path())
}

// partsOf returns the types that a user of t can get at. It does not look into an exported type, which has a check of
// its own.
func partsOf(t types.Type) (parts []types.Type) {
	addMembers := func() {
		for _, member := range members(t) {
			parts = append(parts, member.Type())
		}
	}
	switch t := t.(type) {
	case *types.Alias:
		parts = append(parts, t.Rhs())
	case *types.Named:
		parts = slices.Collect(t.TypeArgs().Types())
		if !t.Obj().Exported() {
			parts = append(parts, t.Underlying())
			addMembers()
		}
	case *types.Map:
		parts = append(parts, t.Key(), t.Elem())
	case interface{ Elem() types.Type }: // pointers, slices, arrays and channels
		parts = append(parts, t.Elem())
	case *types.Signature:
		parts = append(parts, t.Params(), t.Results())
	case *types.Tuple:
		for v := range t.Variables() {
			parts = append(parts, v.Type())
		}
	case *types.Interface:
		parts = slices.Collect(t.EmbeddedTypes())
		addMembers()
	case *types.Struct:
		addMembers()
	}
	return parts
}

type oneImport struct{ *types.Package }

func (i oneImport) Import(string) (*types.Package, error) { return i.Package, nil }

func TestInternalTypesAreFound(t *testing.T) {
	check := func(path, source string, imported *types.Package) *types.Package {
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, "", source, parser.SkipObjectResolution)
		testutil.OK(t, err)
		p, err := (&types.Config{Importer: oneImport{imported}}).Check(module+path, files, []*ast.File{file}, nil)
		testutil.OK(t, err)
		return p
	}
	hidden := check("/internal/in",
		"package in; type S struct{ F int }; func (S) M() {}; type N int; type I interface{}", nil)

	for declarations, want := range map[string]bool{
		"type T = in.N":          true,
		"type T in.S":            true,
		"type T []in.N":          true,
		"type T struct{ *in.S }": true,
		"type T struct{ t }; type t struct{ in.N }":      true,
		"type T struct{ F map[in.N]int }":                true,
		"type T interface{ in.I }":                       true,
		"type T interface{ M() chan in.N }":              true,
		"type T int; func (*T) M(func(*in.S)) {}":        true,
		"type G[E any] int; func F(G[in.N]) {}":          true,
		"func F(t) {}; type t int; func (t) M(in.N) {}":  true,
		"const C = in.N(1)":                              true,
		"var V struct{ F in.N }":                         true,
		"type T struct{ f in.S }; func (T) m(in.N) {}":   false,
		"type t = in.N; var V error; func F(...*int) {}": false,
	} {
		got := false
		for _, o := range exportedNames(check("/public", `package public; import "in"; `+declarations, hidden)) {
			got = got || internalPart(o) != nil
		}
		if got != want {
			t.Errorf("%s: found an internal type: %v, want %v", declarations, got, want)
		}
	}
}
