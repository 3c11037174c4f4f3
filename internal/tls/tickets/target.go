package tickets

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/base/atomicfile"
)

// A Target is what the servers of one kind on this machine read.
type Target struct {
	Set    string
	Format *Format
	File   string // for some formats there are others beside it
	Socket string // haproxy's, which is told new keys; may be empty
}

// ParseTarget reads NAME=FORMAT:FILE, and for haproxy NAME=haproxy:FILE@SOCKET.
func ParseTarget(text string) (t Target, err error) {
	name, rest, ok := strings.Cut(strings.TrimSpace(text), "=")
	format, file, ok2 := strings.Cut(rest, ":")
	if !ok || !ok2 || file == "" {
		return t, fmt.Errorf("takes NAME=FORMAT:FILE such as web=nginx:/run/tickets/web.key, not %q", text)
	}
	if err := CheckName(name); err != nil {
		return t, err
	}
	f, err := FindFormat(format)
	if err != nil {
		return t, err
	}
	t = Target{Set: name, Format: f, File: file}
	if f.Name == "haproxy" {
		t.File, t.Socket, _ = strings.Cut(file, "@")
	}
	for _, path := range []string{t.File, t.Socket} {
		if path != "" && !filepath.IsAbs(path) {
			return t, fmt.Errorf("takes the whole path of a file, which begins with /, not %q", path)
		}
	}
	if t.File == "" || strings.HasSuffix(t.File, "/") {
		return t, fmt.Errorf("takes the path of a file, not %q", file)
	}
	return t, nil
}

// String is the target as ParseTarget takes it.
func (t Target) String() string {
	s := t.Set + "=" + t.Format.Name + ":" + t.File
	if t.Socket != "" {
		s += "@" + t.Socket
	}
	return s
}

// An Owner is whose the files are.
type Owner struct {
	UID, GID int // -1: this process's
	Mode     fs.FileMode
}

// missing tells whether one of the target's files is not there, or empty.
func (t *Target) missing(r Ring, now time.Time) bool {
	for _, c := range t.Format.render(r, now) {
		if info, err := os.Stat(t.File + c.suffix); err != nil || info.Size() == 0 {
			return true
		}
	}
	return false
}

// write replaces the files that are not as they should be, each as a whole, and tells whether there were any. The file
// that says which key encrypts is the last, so that its keys are known by then.
func (t *Target) write(r Ring, now time.Time, o Owner) (changed bool, err error) {
	contents := t.Format.render(r, now)
	for i := range contents {
		c := contents[len(contents)-1-i]
		path := t.File + c.suffix
		before, err := os.ReadFile(path)
		if err == nil && string(before) == string(c.data) {
			continue
		}
		if err := replaceFile(path, c.data, o); err != nil {
			return changed, err
		}
		changed = true
	}
	return changed, nil
}

// replace writes a file as a whole. Its time is a second after that of the one before at least: h2o goes by it.
func replaceFile(path string, data []byte, o Owner) error {
	at := time.Now()
	if info, err := os.Stat(path); err == nil {
		at = later(at, info.ModTime().Add(time.Second))
	}
	f, err := atomicfile.Create(path, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if o.UID >= 0 || o.GID >= 0 {
		if err := f.Chown(o.UID, o.GID); err != nil {
			return fmt.Errorf("%s can't be given to its owner: %w", path, err)
		}
	}
	if err := f.Chmod(o.Mode); err != nil {
		return err
	}
	if _, err := f.Write(data); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if err := os.Chtimes(f.Name(), at, at); err != nil {
		return err
	}
	return f.Commit()
}
