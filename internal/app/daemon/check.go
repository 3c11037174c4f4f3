package daemon

import (
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/distcache/distcache/internal/app/config"
)

// CheckOnly tells whether -check was given: the tool calls Check, and not Run.
func (o *Options) CheckOnly() bool { return o.check }

// Check says whether the settings would do. rest looks at those that are not the daemon's; it changes nothing, and logs
// what a start would warn of.
func (o *Options) Check(program string, stdout, stderr io.Writer, rest func(*slog.Logger) error) error {
	_, err := o.resolveUser()
	if err == nil {
		_, err = o.clientAccess()
	}
	if err == nil {
		err = rest(o.logging.Logger(stderr))
	}
	if err != nil {
		return o.Checked(err)
	}
	_, err = fmt.Fprintf(stdout, "%s: the settings would do\n", program)
	return err
}

// Checked makes an error that the settings led to one of their own if -check was given: exit status 2, unless the error
// has another.
func (o *Options) Checked(err error) error {
	var status *config.StatusError
	if err == nil || !o.check || errors.As(err, &status) {
		return err
	}
	return &config.UsageError{Err: err}
}
