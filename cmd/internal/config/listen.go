package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"al.essio.dev/pkg/shellescape"

	"github.com/distcache/distcache/wire"
)

// CannotListen wraps err, an error from listening on at, with the flag name, the address and advice for the user.
func CannotListen(flag string, at wire.Address, err error) error {
	return ExplainListen(fmt.Errorf("%s %v: %w", flag, at, err), at.Path())
}

// ExplainListen adds advice for the user to err, an error from opening a listener. path is the Unix socket path, or
// empty for other kinds of address.
func ExplainListen(err error, path string) error {
	switch {
	case errors.As(err, new(*HintError)): // err already has more specific advice
		return err
	case errors.Is(err, syscall.EADDRINUSE) && path != "" && !isSocket(path):
		return Hint(err, "A file that is not a socket exists at that path. Remove it, or use another address.")
	case errors.Is(err, fs.ErrNotExist) && path != "":
		return Hint(err, "The directory %s does not exist. Create it, for example with \"install -d %[1]s\".",
			shellescape.Quote(filepath.Dir(path)))
	case errors.Is(err, syscall.EADDRINUSE):
		return Hint(err, "Another process is listening on that address. Stop it, or use another address.")
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return Hint(err, "No network interface on this machine has that address.")
	case errors.Is(err, fs.ErrPermission):
		return Hint(err, "This user does not have permission to listen on that address.")
	}
	return err
}

func isSocket(path string) bool {
	fi, err := os.Stat(path)
	return err == nil && fi.Mode().Type() == fs.ModeSocket
}
