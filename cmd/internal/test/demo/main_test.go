package main

import (
	"context"
	"strings"
	"testing"
)

func TestTimeoutNamesTheStepAndTheLimit(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	d := &demo{ctx: ctx, bin: "/bin"}
	err := d.runSteps(
		step{"do nothing", func() error { return nil }},
		step{"wait", func() error { return d.runTool("sleep", "600") }},
	)
	const want = `the step "wait" did not finish within the demo's time limit of 2m0s: sleep 600`
	if err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
