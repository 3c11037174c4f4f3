package frontend

import (
	"fmt"
	"log/slog"
	"os"
	"slices"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/base/textfile"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// This file reads the file of -redis-password-file, at startup and on SIGHUP.

// HasPassword reports whether Redis clients need a password.
func (o *Options) HasPassword() bool { return o.passwordFile != "" }

// loadPasswords reads the password file at startup, if there is one. user is the UID that the process will switch to,
// or 0 if it keeps its current user.
func (o *Options) loadPasswords(user int, log *slog.Logger) (err error) {
	if !o.HasPassword() {
		return nil
	}
	o.passwords, err = o.readPasswords(user, nil, log)
	return config.UnusableFile("-redis-password-file", err)
}

// readPasswords returns the passwords in the file, and warns if it may have been misread. current holds the passwords
// in force.
func (o *Options) readPasswords(user int, current []string, log *slog.Logger) ([]string, error) {
	file, err := config.ReadPasswords(o.passwordFile, user)
	if err != nil {
		return nil, err
	}
	if file.Doubt != nil {
		log.Warn("the Redis password file may be misread", "error", file.Doubt)
	}
	return config.PasswordsIn(file, o.passwordFile, current)
}

// ReloadPasswords rereads the password file, if there is one. If the file is unusable, the current passwords stay in
// force. Call it after Open, and not concurrently.
func (s *Servers) ReloadPasswords(log *slog.Logger) {
	if !s.opts.HasPassword() {
		return
	}
	passwords, err := s.opts.rereadPasswords(log)
	var closed, others int
	if err == nil {
		closed, others, err = s.redis.SetPasswords(passwords)
	}
	if err != nil {
		attributes := []any{"error", err}
		if cure := tlsconf.Remedy(err); cure != "" {
			attributes = append(attributes, "cure", cure)
		}
		log.Warn("cannot reload the Redis password; keeping the current passwords", attributes...)
		return
	}
	s.opts.passwords = passwords
	log.Info("reloaded the Redis password", "passwords", len(passwords), "closed_connections", closed,
		"also_accepted_connections", others)
}

// rereadPasswords returns the passwords that the file has now. The file must keep one of the current passwords, because
// log rotation sends SIGHUP too, and must not apply a file that is incomplete or was delivered for a later restart.
func (o *Options) rereadPasswords(log *slog.Logger) ([]string, error) {
	if info, err := os.Stat(o.passwordFile); err == nil && !info.Mode().IsRegular() { // Reading could block forever.
		return nil, fmt.Errorf("%s is not a regular file, so only a restart can change the password", o.passwordFile)
	}
	passwords, err := o.readPasswords(0, o.passwords, log)
	if err != nil {
		return nil, err
	}
	isCurrent := func(password string) bool { return slices.Contains(o.passwords, password) }
	if !slices.ContainsFunc(passwords, isCurrent) {
		return nil, fmt.Errorf("%s has none of the current passwords: add the line '%s OLD', or restart this program",
			o.passwordFile, textfile.AlsoAccept)
	}
	return passwords, nil
}
