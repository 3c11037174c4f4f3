package compat

import (
	"archive/tar"
	"bytes"
	"compress/bzip2"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// unpack extracts a tar archive into dir. It writes sparse files, so that blocks of zeros use no disk space.
func unpack(r io.Reader, dir string) error {
	archive := tar.NewReader(r)
	for {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		path := filepath.Join(dir, filepath.FromSlash(h.Name))
		switch h.Typeflag {
		case tar.TypeDir:
			err = os.MkdirAll(path, 0o700)
		case tar.TypeReg, tar.TypeGNUSparse:
			err = errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), writeSparse(path, archive, h))
		}
		if err != nil {
			return err
		}
	}
}

func writeSparse(path string, r io.Reader, h *tar.Header) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, os.FileMode(h.Mode&0o700))
	if err != nil {
		return err
	}
	defer f.Close()
	block, zeros := make([]byte, 64<<10), make([]byte, 64<<10)
	for at := int64(0); at < h.Size; {
		n, err := io.ReadFull(r, block[:min(int64(len(block)), h.Size-at)])
		if err == nil && !bytes.Equal(block[:n], zeros[:n]) {
			_, err = f.WriteAt(block[:n], at)
		}
		if err != nil {
			return err
		}
		at += int64(n)
	}
	return errors.Join(f.Truncate(h.Size), f.Close())
}

// unpackRecorded extracts a .tar.bz2 archive into a temporary directory and returns that directory.
func unpackRecorded(t *testing.T, archive string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	f, err := os.Open(archive)
	testutil.OK(t, err)
	defer f.Close()
	testutil.OK(t, unpack(bzip2.NewReader(f), dir))
	return dir
}

// sourceOf extracts a commit of this repository into a temporary directory. It calls testutil.Missing if the clone
// does not have the commit.
func sourceOf(t *testing.T, commit string) (dir string) {
	t.Helper()
	if out, err := exec.Command("git", "cat-file", "-e", commit+"^{commit}").CombinedOutput(); err != nil {
		testutil.Missing(t, "this clone does not have the commit %s: %v %s", commit, err, out)
	}
	dir = t.TempDir()
	git := exec.Command("git", "archive", commit)
	git.Dir, git.Stderr = testutil.SourcePath("."), os.Stderr // archive the whole repository
	out, err := git.StdoutPipe()
	testutil.OK(t, err)
	testutil.OK(t, git.Start())
	testutil.OK(t, unpack(out, dir))
	_, _ = io.Copy(io.Discard, out) // drain the padding after the archive
	testutil.OK(t, git.Wait())
	return dir
}

// build compiles the commands in the source tree with the given version string, and returns the directory of the
// binaries.
func build(t *testing.T, source, version string, flags ...string) (bin string) {
	t.Helper()
	bin = t.TempDir()
	// The variable that holds the version has a different import path in the first two releases. Set both variables;
	// the linker ignores the one that does not exist.
	ldflags := fmt.Sprintf("-w -X %[1]s/internal/app/config.release=%[2]s -X %[1]s/internal/config.release=%[2]s",
		module, version)
	args := append([]string{"build", "-trimpath", "-buildvcs=false", "-o", bin + "/", "-ldflags", ldflags}, flags...)
	cmd := exec.Command("go", append(args, "./cmd/...")...)
	cmd.Dir = source
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("building %s: %v\n%s", version, err, out)
	}
	return bin
}
