package daemon

import (
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/distcache/distcache/cmd/internal/config"
)

// CheckOnly reports whether -check was given. If so, the tool must call Check instead of Run.
func (o *Options) CheckOnly() bool { return o.check }

// Check implements the -check flag: it validates the configuration and prints "configuration OK" if it is valid. It
// validates the shared daemon flags itself, and calls the function rest to validate the tool's own settings. That
// function may log warnings, but must have no other side effects.
func (o *Options) Check(program string, stdout, stderr io.Writer, rest func(*slog.Logger) error) error {
	_, err := o.resolveUser()
	if err == nil {
		_, err = o.clientAccess()
	}
	if err == nil {
		log := newStream(stderr, o.logging)
		err = rest(log.logger())
		log.Close()
	}
	if err != nil {
		return o.Checked(err)
	}
	_, err = fmt.Fprintf(stdout, "%s: configuration OK\n", program)
	return err
}

// Checked converts err to a usage error (exit status 2) if -check was given. It returns err unchanged without -check,
// or if err already carries an exit status.
func (o *Options) Checked(err error) error {
	var status *config.StatusError
	if err == nil || !o.check || errors.As(err, &status) {
		return err
	}
	return &config.UsageError{Err: err}
}
