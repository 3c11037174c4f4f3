package walfile

import (
	"log"
	"os"
	"reflect"
)

// raft-wal indirectly imports capnslog, whose init function redirects the standard logger, and with it slog's default
// logger. Go initializes this package later, so it can give the logger back to the program.
func init() { restoreLogger(log.Default()) }

// restoreLogger gives l the default output and flags if capnslog still owns its output. An output or flags that another
// package has set since then stay.
func restoreLogger(l *log.Logger) {
	if t := reflect.TypeOf(l.Writer()); t == nil || t.PkgPath() != "github.com/coreos/pkg/capnslog" {
		return
	}
	l.SetOutput(os.Stderr)
	if l.Flags() == 0 {
		l.SetFlags(log.LstdFlags)
	}
}
