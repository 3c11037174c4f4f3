package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/base/textfile"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// ReadPasswords reads the password file at path, which must be private to root or to user.
func ReadPasswords(path string, user int) (textfile.PasswordFile, error) {
	err := tlsconf.CheckPrivate(path, "a password", user)
	dir := filepath.Dir(path)
	if errors.Is(err, fs.ErrNotExist) && (dir == "." || dir == "/" || ResemblesPassword(path)) {
		return textfile.PasswordFile{}, ErrNoPasswordFile
	} else if err != nil {
		return textfile.PasswordFile{}, err
	}
	file, err := textfile.ReadPasswords(path)
	if err != nil {
		return file, tlsconf.ExplainOpenError(err, path, user)
	}
	return file, nil
}

// ErrNoPasswordFile reports a missing password file without its name, which may be the password itself.
var ErrNoPasswordFile = errors.New("no such file: give the path of a file that contains the password")

// ResemblesPassword reports whether path, which names no file, may be a password that was given in place of its file.
func ResemblesPassword(path string) bool {
	dir := filepath.Dir(path)
	if _, err := os.Stat(dir); err == nil && dir != "." && dir != "/" {
		return false
	}
	isPlainName := !strings.ContainsFunc(path, unicode.IsDigit) && path == strings.ToLower(path)
	hasExtension := len(filepath.Ext(path)) > 1 && len(filepath.Ext(path)) <= len(".password")
	return !isPlainName && !hasExtension && !strings.HasPrefix(path, "./")
}

// PasswordsIn returns the passwords of file, which was read from path, unless they are too many or too long. current
// holds the passwords in force, which reveal a file that was cut off inside one of them.
func PasswordsIn(file textfile.PasswordFile, path string, current []string) ([]string, error) {
	if n := len(file.Passwords); n > access.MaxPasswords {
		return nil, fmt.Errorf("%s has %d passwords; the maximum is %d", path, n, access.MaxPasswords)
	}
	var passwords []string
	for _, secret := range file.Passwords {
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
