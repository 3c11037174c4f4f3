package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestUnknownFieldsArePreserved checks that a field added to node.json by a newer version survives when this version
// rewrites the file.
func TestUnknownFieldsArePreserved(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, IdentityFile)
	testutil.OK(t, NewIdentity("n1").Save(dir))
	b, err := os.ReadFile(path)
	testutil.OK(t, err)
	b = []byte(strings.Replace(string(b), "{", `{ "later": {"x": [1]}, "join": ["a:1"],`, 1))
	testutil.OK(t, os.WriteFile(path, b, 0o600))
	id, err := load(dir, "n1")
	testutil.OK(t, err)
	id.Phase, id.Join = PhaseMember, nil
	testutil.OK(t, id.Save(dir))
	again, err := Read(dir)
	if err != nil || again.Phase != PhaseMember || len(again.Join) > 0 || len(again.unknown) != 1 ||
		strings.Join(strings.Fields(string(again.unknown["later"])), "") != `{"x":[1]}` {
		t.Errorf("%+v, %v", again, err)
	}
}

// TestChangeIgnoresFormerServer checks that once ResetIdentity has given the node a new server ID, a late update meant
// for the old ID is ignored. Otherwise the reset node would look like a member that has lost its log.
func TestChangeIgnoresFormerServer(t *testing.T) {
	t.Parallel()
	d, err := Open(t.TempDir())
	testutil.OK(t, err)
	defer d.Close()
	testutil.OK(t, d.Load("n1"))
	before := d.Identity().ID()
	testutil.OK(t, d.ResetIdentity(nil, false))
	testutil.OK(t, d.ChangeIfServer(before, func(id *Identity) { id.Phase, id.Founder = PhaseMember, before }))
	if id := d.Identity(); !id.Fresh() {
		t.Errorf("identity after reset is %+v, want a fresh identity", id)
	}
}
