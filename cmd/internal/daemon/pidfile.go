package daemon

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// A pidFile is this process's PID file. The file stays locked while the process runs, so two processes cannot both own
// it.
//
// Scripts that run as root trust the PID in the file. The process therefore keeps the file open only for reading, so
// that it cannot change the PID after dropping privileges. Its lock is a shared one, because NFS grants an exclusive
// lock only on a file that is open for writing. Replacing the file takes an exclusive lock.
type pidFile struct {
	path string // absolute path
	f    *os.File
}

// maxPIDFile is the maximum number of bytes to read from an existing PID file. The limit matters if -pidfile names an
// unrelated large file by mistake.
const maxPIDFile = 64

// takePIDFile writes this process's ID to path and locks the file. It replaces a stale file whose process has exited.
func takePIDFile(path string) (*pidFile, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, fmt.Errorf("-pidfile: %w", err)
	}
	for {
		p, err := tryPIDFile(path)
		if errors.Is(err, errRaced) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("-pidfile: %w", err)
		}
		return p, nil
	}
}

// errRaced means that another process changed the PID file concurrently, and the attempt must be retried.
var errRaced = errors.New("PID file was changed concurrently")

func tryPIDFile(path string) (*pidFile, error) {
	old, err := openOldPIDFile(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
	case errors.Is(err, unix.ELOOP):
		return nil, fmt.Errorf("%s is a symbolic link", path)
	case err != nil:
		return nil, err
	default:
		defer old.Close()
		if err := checkStale(old, path); err != nil {
			return nil, err
		}
	}

	next, err := writePIDFile(path)
	if err != nil {
		return nil, err
	}
	// Delete the temporary file on return. If it has been renamed by then, Remove fails harmlessly.
	defer os.Remove(next.Name())
	if old == nil {
		err = os.Link(next.Name(), path)
	} else {
		err = os.Rename(next.Name(), path)
	}
	if err != nil {
		next.Close()
		if errors.Is(err, os.ErrExist) {
			return nil, errRaced
		}
		return nil, err
	}
	return &pidFile{path, next}, nil
}

// openOldPIDFile opens an existing PID file in order to lock it exclusively. It settles for read access if the file is
// not writable, because only NFS needs more.
func openOldPIDFile(path string) (*os.File, error) {
	const flags = unix.O_NOFOLLOW | unix.O_NONBLOCK
	if f, err := os.OpenFile(path, os.O_RDWR|flags, 0); err == nil {
		return f, nil
	}
	return os.OpenFile(path, os.O_RDONLY|flags, 0)
}

// checkStale returns nil if an existing PID file is stale and may be replaced. In that case it leaves the file locked.
//
// A running daemon holds the lock on its PID file, so a file that can be locked is stale. Checking whether the PID
// exists would be unreliable: after a reboot, the PID may belong to another program.
func checkStale(old *os.File, path string) error {
	info, err := old.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a file", path)
	}
	text, err := io.ReadAll(io.LimitReader(old, maxPIDFile))
	if err != nil {
		return err
	}
	pid, err := strconv.Atoi(string(bytes.TrimSpace(text)))
	if err != nil && len(bytes.TrimSpace(text)) > 0 {
		return fmt.Errorf("%s exists and holds no process id: refusing to overwrite it", path)
	}
	if err := unix.Flock(int(old.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return fmt.Errorf("%s is held by process %d, which is running", path, pid)
	}
	if now, err := os.Lstat(path); err != nil || !os.SameFile(info, now) {
		return errRaced
	}
	return nil
}

// writePIDFile writes this process's ID to a temporary file in the directory of path, and returns the file locked and
// read-only. The caller moves it to path.
func writePIDFile(path string) (*os.File, error) {
	w, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return nil, err
	}
	defer w.Close()
	_, err = fmt.Fprintf(w, "%d\n", os.Getpid())
	err = errors.Join(err, w.Chmod(0o644))
	var r *os.File
	if err == nil {
		r, err = os.Open(w.Name())
	}
	if err == nil {
		err = unix.Flock(int(r.Fd()), unix.LOCK_SH|unix.LOCK_NB)
	}
	if err != nil {
		os.Remove(w.Name())
		return nil, err
	}
	return r, nil
}

// remove deletes the PID file, unless another process has replaced it.
func (p *pidFile) remove() error {
	defer p.f.Close()
	own, err := p.f.Stat()
	if err != nil {
		return err
	}
	now, err := os.Lstat(p.path)
	if errors.Is(err, os.ErrNotExist) || err == nil && !os.SameFile(own, now) {
		return nil
	}
	if err != nil {
		return err
	}
	return os.Remove(p.path)
}
