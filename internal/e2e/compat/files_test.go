package compat

import (
	"archive/tar"
	"bytes"
	"compress/bzip2"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/testkit/releases"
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
	dir = t.TempDir()
	err := releases.Extract(t.Context(), testutil.SourcePath("."), commit, dir)
	if errors.Is(err, releases.ErrNoCommit) {
		testutil.Missing(t, "%v", err)
	}
	testutil.OK(t, err)
	return dir
}

// build compiles the commands in the source tree with the given version string, and returns the directory of the
// binaries.
func build(t *testing.T, source, version string, flags ...string) (bin string) {
	t.Helper()
	bin = t.TempDir()
	testutil.OK(t, releases.Build(t.Context(), source, bin, version, flags...))
	return bin
}
