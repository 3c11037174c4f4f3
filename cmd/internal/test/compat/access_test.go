package compat

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// accessLevel is the first cluster level that has access rules and a cluster ID.
const accessLevel = 12

// trustedClient is the name of the only client that the recorded rules allow to read all data.
const trustedClient = "trusted"

// accessChanges lists the arguments of "dc_admin access" that create the recorded rules. They use every kind of right.
var accessChanges = []string{
	"allow shop-* -db 1,2 -sessions -channels shop: -tickets shop",
	"allow blog-web1 -read-db 3 -read-sessions -read-channels shop:news: -read-tickets web",
	"allow " + trustedClient + " -all", "block stolen-*", "default none",
}

// restrict sets access rules on s, and notes them in *held. Afterward, s refuses the recorder's own clients.
func (r recorder) restrict(held *contents, s *daemons.Server) {
	r.t.Helper()
	access := []string{"-connect", "UNIX:" + filepath.Join(s.Dir, "admin.sock"), "access"}
	for _, change := range accessChanges {
		r.admin(s.Dir, append(access, strings.Fields(change)...)...)
	}
	out, err := exec.Command(filepath.Join(r.bin, "dc_admin"), append(access, "list", "-json")...).Output()
	testutil.OK(r.t, err)
	testutil.OK(r.t, json.Unmarshal(out, &held.Access))
	delete(held.Access, "unnamed_listeners") // This field describes the node, and is not part of the rules.
}

// checkAccess returns an error unless s has the recorded access rules. It compares the rules as untyped JSON, so that
// it notices a field that the current code no longer knows.
func (c *contents) checkAccess(ctx context.Context, s *raftstore.Store) error {
	policy, err := access.GuardOf(s).Policy(ctx)
	if err != nil {
		return err
	}
	text, err := json.Marshal(policy)
	if err != nil {
		return err
	}
	var fields map[string]any
	if err := json.Unmarshal(text, &fields); err != nil {
		return err
	}
	got, _ := json.Marshal(fields)
	if want, _ := json.Marshal(c.Access); !bytes.Equal(got, want) {
		return fmt.Errorf("the access rules are %s, want %s", got, want)
	}
	return nil
}
