package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/base/atomicfile"
	"github.com/distcache/distcache/internal/base/textfile"
)

// This file reads and creates the password files of "access password" and "access add".

// isMissingFile reports whether path names neither a file nor the standard input.
func isMissingFile(path string) bool {
	_, err := os.Lstat(path)
	return path != "-" && errors.Is(err, fs.ErrNotExist)
}

// checkIsNoPassword returns an error if path, which names no file, is probably a password in place of its file.
func checkIsNoPassword(path string) error {
	if len(path) >= access.MinPassword && config.ResemblesPassword(path) {
		return config.Hint(config.Usagef("%w", config.ErrNoPasswordFile), "Give - for standard input. To generate a "+
			"password into a file with this name, create its directory, or start the name with ./")
	}
	return nil
}

// readNewPasswords returns the passwords in the file at path, or in the standard input if path is "-".
func readNewPasswords(path string) (passwords []string, err error) {
	var file textfile.PasswordFile
	if path == "-" {
		path = "standard input"
		file, err = textfile.ReadPasswordsFrom(os.Stdin, path)
	} else {
		file, err = config.ReadPasswords(path, 0)
	}
	if err != nil {
		return nil, err
	}
	if file.Doubt != nil {
		return nil, file.Doubt
	}
	if passwords, err = config.PasswordsIn(file, path, nil); err != nil {
		return nil, err
	}
	return passwords, textfile.WithPath(path, access.CheckPasswords(passwords))
}

// generatePasswordFile writes a random password, which a URL can hold as it is, to a new file at path. The file appears
// atomically. If it exists by then, the error wraps [fs.ErrExist].
func (c *call) generatePasswordFile(path string) (password string, err error) {
	password = rand.Text()
	if err := writeNewSecret(path, password+"\n"); err != nil {
		return "", fmt.Errorf("cannot create the password file: %w", err)
	}
	fmt.Fprintf(c.stderr, "%s: wrote a new password to %s\n", program, sanitize(path))
	return password, nil
}

// writeNewSecret creates a file with the given text, which only its owner can read.
func writeNewSecret(path, text string) error {
	f, err := atomicfile.Create(path, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.Write([]byte(text)); err != nil {
		return err
	}
	return f.CommitNew()
}
