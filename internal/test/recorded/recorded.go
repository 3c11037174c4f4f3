// Package recorded gives tests the data directories and backups that "make record" has saved for each release. Package
// cmd/internal/test/compat describes the archives.
package recorded

import (
	"archive/tar"
	"bytes"
	"compress/bzip2"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/releases"
	"github.com/distcache/distcache/internal/test/testutil"
)

// Time is what the clocks showed when the recording began.
var Time = time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)

// Release extracts the named archive of a release, such as "three-plain" of "0.13.0", into a temporary directory, and
// returns that directory.
func Release(t testing.TB, version, name string) (dir string) {
	t.Helper()
	selected, err := releases.Select(version)
	testutil.OK(t, err)
	return Unpack(t, testutil.SourcePath(filepath.Join("cmd/internal/test/compat/testdata", selected[0].Commit,
		name+".tar.bz2")))
}

// Unpack extracts a .tar.bz2 archive into a temporary directory and returns that directory.
func Unpack(t testing.TB, archive string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	f, err := os.Open(archive)
	testutil.OK(t, err)
	defer f.Close()
	testutil.OK(t, unpack(bzip2.NewReader(f), dir))
	return dir
}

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
