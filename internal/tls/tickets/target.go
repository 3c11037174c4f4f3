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

// A Target says which key set to write to which file, and in which format, for one TLS server program on this machine.
type Target struct {
	Set    string
	Format *Format
	File   string // File is the path of the key file. Some formats write more files, named with suffixes.
	Socket string // Socket, if not empty, is the HAProxy admin socket to which new keys are sent.
}

// ParseTarget parses a target of the form NAME=FORMAT:FILE, or NAME=haproxy:FILE@SOCKET.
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
			return t, fmt.Errorf("takes an absolute path, not %q", path)
		}
	}
	if t.File == "" || strings.HasSuffix(t.File, "/") {
		return t, fmt.Errorf("takes the path of a file, not %q", file)
	}
	return t, nil
}

// String returns the target in the form that ParseTarget accepts.
func (t Target) String() string {
	s := t.Set + "=" + t.Format.Name + ":" + t.File
	if t.Socket != "" {
		s += "@" + t.Socket
	}
	return s
}

// An Owner specifies the owner, group and permissions of key files.
type Owner struct {
	UID, GID int // A UID or GID of -1 stands for the user or group of this process.
	Mode     fs.FileMode
}

// missing reports whether any of the target's key files is missing or empty.
func (t *Target) missing(r Ring, now time.Time) bool {
	for _, c := range t.Format.render(r, now) {
		if info, err := os.Stat(t.File + c.suffix); err != nil || info.Size() == 0 {
			return true
		}
	}
	return false
}

// write atomically replaces each of the target's key files that is out of date, and reports whether any file changed.
// The file with the encryption key is written last, so that the other keys are already in place.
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

// replaceFile atomically replaces the file at path with data. It advances the modification time by at least one second,
// because H2O uses that time to detect changes.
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
			return fmt.Errorf("cannot change the owner of %s: %w", path, err)
		}
	}
	if err := f.Chmod(o.Mode); err != nil {
		return err
	}
	if _, err := f.Write(data); err != nil {
		return fmt.Errorf("cannot write %s: %w", path, err)
	}
	if err := os.Chtimes(f.Name(), at, at); err != nil {
		return err
	}
	return f.Commit()
}
