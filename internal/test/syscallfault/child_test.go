//go:build linux && amd64

package syscallfault

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// childDirectory is the environment variable that makes the test binary run a script in the given directory.
const childDirectory = "SYSCALLFAULT_DIRECTORY"

func TestMain(m *testing.M) {
	if dir := os.Getenv(childDirectory); dir != "" {
		os.Exit(runScript(dir, os.Args[1:]))
	}
	os.Exit(m.Run())
}

// runScript prints one word per step: "ok", or the name of the step's errno.
func runScript(dir string, steps []string) int {
	if os.Chdir(dir) != nil {
		return 1
	}
	for _, step := range steps {
		var errno unix.Errno
		switch err := runStep(strings.Fields(step)); {
		case err == nil:
			fmt.Print("ok ")
		case errors.As(err, &errno):
			fmt.Print(unix.ErrnoName(errno), " ")
		default:
			fmt.Print(err, " ")
		}
	}
	return 0
}

// runStep runs a step such as "put FILE TEXT", "sync FILE" or "rename FROM TO".
func runStep(words []string) error {
	path := words[1]
	switch words[0] {
	case "put": // The text replaces the start of the file.
		return withFile(path, os.O_WRONLY|os.O_CREATE, func(f *os.File) error {
			_, err := f.WriteString(words[2])
			return err
		})
	case "put-behind": // The text replaces the start of the second page.
		return withFile(path, os.O_WRONLY, func(f *os.File) error {
			_, err := f.WriteAt([]byte(words[2]), pageBytes)
			return err
		})
	case "sync":
		return withFile(path, os.O_RDONLY, (*os.File).Sync)
	case "lock":
		return withFile(path, os.O_RDONLY, func(f *os.File) error {
			return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		})
	case "empty":
		return withFile(path, os.O_WRONLY, func(f *os.File) error { return f.Truncate(0) })
	case "rename":
		return os.Rename(path, words[2])
	case "exchange":
		return unix.Renameat2(unix.AT_FDCWD, path, unix.AT_FDCWD, words[2], unix.RENAME_EXCHANGE)
	case "remove":
		return os.Remove(path)
	case "free": // The error is the number of free bytes.
		var st unix.Statfs_t
		if err := unix.Statfs(path, &st); err != nil {
			return err
		}
		return fmt.Errorf("%d", int64(st.Bavail)*st.Frsize)
	}
	return errors.ErrUnsupported
}

func withFile(path string, flag int, f func(*os.File) error) error {
	file, err := os.OpenFile(path, flag, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(f(file), file.Close())
}
