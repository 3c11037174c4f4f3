package main

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/testkit/testutil"
)

// buildServer builds dc_server and dc_client, and adds their directory to $PATH.
func buildServer(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	build := exec.Command("go", "build", "-o", dir, "./cmd/dc_server", "./cmd/dc_client")
	build.Dir = "../.."
	out, err := build.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

// TestEndToEnd benchmarks each installed contestant briefly, and checks that every response is correct, that every
// metric is reported, and that no files are left behind.
func TestEndToEnd(t *testing.T) {
	buildServer(t)
	for _, k := range kinds {
		t.Run(k.name, func(t *testing.T) {
			if _, err := exec.LookPath(k.program); !k.ours() && err != nil {
				t.Skipf("%s is not installed", k.program)
			}
			dir := testutil.ShortDir(t)
			var out, errs bytes.Buffer
			args := "-rounds 1 -duration 300ms -sessions 100 -works set5,page5,hset5,hget5,get1,get5,add1,add5" +
				" -only " + k.name + " -dir " + dir
			began := "round 1 of 1: " + k.name
			if k.suites&clusterSuite == 0 {
				args, began = args+" -interleave", "round 1 of 1"
			}
			err := run(t.Context(), strings.Fields(args), &out, &errs)
			if err != nil {
				t.Fatalf("%v\n%s", err, errs.String())
			}
			for _, want := range []string{
				"get5: 5 workers", "add1: 1 worker,", "none: every response was correct", began,
			} {
				if !strings.Contains(out.String()+errs.String(), want) {
					t.Errorf("%q is missing", want)
				}
			}
			for _, row := range figureRows(out.String(), k.name) {
				if runtime.GOOS == "linux" && row[1] != "0" && slices.Contains(row[:9], "-") {
					t.Errorf("a value is missing: %s", row)
				}
			}
			if left, _ := os.ReadDir(dir); len(left) > 0 {
				t.Errorf("files left behind: %v", left)
			}
			if t.Failed() {
				t.Logf("%s%s", out.String(), errs.String())
			}
		})
	}
}

// TestVariants checks that -baseline and -few each add a contestant, and that the report compares it with the original.
func TestVariants(t *testing.T) {
	buildServer(t)
	server, err := exec.LookPath("dc_server")
	testutil.OK(t, err)
	var out, errs bytes.Buffer
	args := "-interleave -only resp1 -rounds 1 -duration 100ms -sessions 100 -few 10 -works set2,add2 -baseline " +
		filepath.Dir(server) + " -dir " + testutil.ShortDir(t)
	testutil.OK(t, run(t.Context(), strings.Fields(args), &out, &errs))
	report := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{"set2 resp1 resp1-base", "set2 resp1 resp1-few", "set2/add2 resp1", "none: every"} {
		if !strings.Contains(report, want) {
			t.Errorf("%q is missing from the report:\n%s", want, out.String())
		}
	}
}

// figureRows returns the rows of the benchmark report that begin with the given server name, each split into columns.
// It accepts a row without the column for disk writes, which cannot be measured in some containers.
func figureRows(report, name string) (rows [][]string) {
	report, _, _ = strings.Cut(report, "Fsync calls per request")
	for line := range strings.Lines(report) {
		if fields := strings.Fields(line); len(fields) >= 8 && fields[0] == name {
			rows = append(rows, fields)
		}
	}
	return rows
}

// TestInterrupted checks that an interrupted benchmark exits with status 130, reports its partial results, and leaves
// no files behind.
func TestInterrupted(t *testing.T) {
	buildServer(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	dir := testutil.ShortDir(t)
	var out bytes.Buffer
	errs := &cancelWriter{at: "get2", cancel: cancel}
	args := "-only bolt -works get2,add2 -duration 100ms -sessions 10 -rounds 1000 -dir " + dir
	err := run(ctx, strings.Fields(args), &out, errs)
	if status := config.Exit(program, err, &out); status != 130 {
		t.Errorf("status %d: %v\n%s", status, err, errs.String())
	}
	if !strings.Contains(out.String(), "get2: 2 workers") {
		t.Errorf("partial results are missing from the output:\n%s", out.String())
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("files left behind: %v", left)
	}
}

// A cancelWriter is a buffer that calls a cancel function as soon as a given string is written to it.
type cancelWriter struct {
	bytes.Buffer
	at     string
	cancel func()
}

func (w *cancelWriter) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte(w.at)) {
		w.cancel()
	}
	return w.Buffer.Write(p)
}
