package daemons

import (
	"context"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// CheckSettings runs the command of p, a dc_server or a dc_client, with -check. It fails the test if the program
// refuses its settings. It does not start p.
//
// A test that CI runs calls it for the nodes of a long test that needs QEMU or root. Such a long test is seldom run, so
// a new default could otherwise break it unnoticed.
func CheckSettings(t testing.TB, p *procs.Process) {
	t.Helper()
	check := procs.Process{Name: p.Name, Command: slices.Concat(p.Command, []string{"-check"}), Env: p.Env}
	testutil.OK(t, check.Start())
	defer check.Kill()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	status, err := check.Wait(ctx)
	testutil.OK(t, err)
	if status != 0 {
		t.Errorf("-check refuses the settings of %s with status %d: %q\n%s", p.Name, status, p.Command, check.Log())
	}
}
