package httpd

import (
	"io"
	"log"
	"log/slog"
	"strings"
	"syscall"

	"github.com/distcache/distcache/internal/base/ratelog"
)

// errorLog is what the HTTP server reports errors of connections to. A certificate that is refused is a warning: its
// holder is told only that this log says why. All else, such as a port check that ends in the handshake, is for
// debugging.
type errorLog struct {
	log     *slog.Logger
	refused *ratelog.Logger
}

func newErrorLog(l *slog.Logger) *log.Logger { return log.New(errorLog{l, ratelog.New(l)}, "", 0) }

// Write takes one line. Package net/http has no other way to tell of a handshake.
func (e errorLog) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	remote, why, _ := strings.Cut(strings.TrimPrefix(text, "http: TLS handshake error from "), ": ")
	gone := why == io.EOF.Error() || strings.HasSuffix(why, syscall.ECONNRESET.Error())
	if strings.HasPrefix(text, "http: TLS") && !gone {
		e.refused.Warn("admin listener: handshake failed", "remote", remote, "error", why)
	} else {
		e.log.Debug(text)
	}
	return len(line), nil
}
