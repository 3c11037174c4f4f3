package compat

import (
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/releases"
	"github.com/distcache/distcache/internal/test/testutil"
)

// quotedGoName matches a code span that begins with a Go name, such as `store.Feed`, `Store.Verify` or `Settle`. Its
// groups are the package, if any, and the rest of the name. It does not match a word in capitals, such as `MULTI`.
var quotedGoName = regexp.MustCompile("`" + `\*?(?:([a-z]+)\.)?([A-Z][a-z]\w*(?:(?:\(\))?\.[A-Z]\w*)*)`)

// TestReleasedGoNames checks that the Go names in the text of the last release's manual still exist. Outside the Go
// guide, it recognizes a name only by its package.
func TestReleasedGoNames(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	source := sourceOf(t, releases.Last().Commit)
	guide, err := os.ReadFile(filepath.Join(source, "docs", "go.md"))
	testutil.OK(t, err)
	packages := publicPackages(t)

	names := quotedGoName.FindAllStringSubmatch(string(readManual(t, source)), -1)
	if len(names) == 0 {
		t.Fatal("the manual shows no Go names")
	}
	for _, match := range names {
		span, pkg, name := match[0], match[1], match[2]
		candidates := slices.DeleteFunc(slices.Clone(packages), func(p *types.Package) bool {
			return pkg != "" && p.Name() != pkg
		})
		isOurs := len(candidates) > 0 && (pkg != "" || strings.Contains(string(guide), span+"`"))
		if !isOurs || name == "Unwrap" { // Users implement Unwrap, and no package declares it.
			continue
		}
		path := strings.Split(strings.ReplaceAll(name, "()", ""), ".")
		if !slices.ContainsFunc(candidates, func(p *types.Package) bool { return declares(p, path, pkg != "") }) {
			t.Errorf("the manual of %s shows %s`, which no longer exists", releases.Last().Version, span)
		}
	}
}

// declares reports whether package p has the name path[0], with the field or method path[1], and so on. Unless
// isTopLevel is set, path[0] may also be a field or method of any exported type.
func declares(p *types.Package, path []string, isTopLevel bool) bool {
	if hasMembers(p.Scope().Lookup(path[0]), path[1:]) {
		return true
	}
	return !isTopLevel && slices.ContainsFunc(p.Scope().Names(), func(name string) bool {
		o, isType := p.Scope().Lookup(name).(*types.TypeName)
		return isType && o.Exported() && hasMembers(o, path)
	})
}

// hasMembers reports whether o is not nil, has the field or method path[0], which has path[1], and so on. The members
// of a function are those of its first result.
func hasMembers(o types.Object, path []string) bool {
	if o == nil || len(path) == 0 {
		return o != nil
	}
	t := o.Type()
	if f, ok := o.(*types.Func); ok && f.Signature().Results().Len() > 0 {
		t = f.Signature().Results().At(0).Type()
	}
	member, _, _ := types.LookupFieldOrMethod(t, true, nil, path[0])
	return hasMembers(member, path[1:])
}
