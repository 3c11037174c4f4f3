package config

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/base/textfile"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// AlsoAccept starts each line of a password file that adds a password to the one on the first line.
const AlsoAccept = "also-accept"

// ReadPasswords returns the passwords in the file at path, which must be private to root or to user. current
// holds the passwords in force, which reveal a file that was cut off inside one of them.
func ReadPasswords(path string, user int, current []string) ([]string, error) {
	err := tlsconf.CheckPrivate(path, "a password", user)
	// The user may have given the password itself in place of a path. Leave the file name out of the error, so that the
	// password is not printed.
	if dir := filepath.Dir(path); errors.Is(err, fs.ErrNotExist) && (dir == "." || dir == "/") {
		return nil, errors.New("no such file: the flag takes the path of a file that contains the password")
	} else if err != nil {
		return nil, err
	}
	secrets, err := textfile.Secrets(path, "password", AlsoAccept)
	if err != nil {
		return nil, tlsconf.ExplainOpenError(err, path, user)
	}
	if len(secrets) > access.MaxPasswords {
		return nil, fmt.Errorf("%s has %d passwords; the maximum is %d", path, len(secrets), access.MaxPasswords)
	}
	var passwords []string
	for _, secret := range secrets {
		if len(secret.Text) > access.MaxPassword {
			return nil, fmt.Errorf("%s:%d: the password is %d bytes long; the maximum is %d", path, secret.Line,
				len(secret.Text), access.MaxPassword)
		}
		continues := func(password string) bool { return strings.HasPrefix(password, secret.Text) }
		if secret.MayBeCut && !slices.Contains(current, secret.Text) && slices.ContainsFunc(current, continues) {
			return nil, textfile.WithPath(path, textfile.CutOff(secret.Line))
		}
		passwords = append(passwords, secret.Text)
	}
	return passwords, nil
}
