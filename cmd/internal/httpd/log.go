package httpd

import (
	"io"
	"log"
	"log/slog"
	"strings"
	"syscall"

	"github.com/distcache/distcache/internal/base/ratelog"
)

// errorLog is a writer that receives the connection errors that net/http logs. It logs a failed TLS handshake as a
// rate-limited warning, because the rejected client is not told the reason. It logs all other errors at debug level,
// such as those caused by port scans.
type errorLog struct {
	log     *slog.Logger
	refused *ratelog.Logger
}

func newErrorLog(l *slog.Logger) *log.Logger { return log.New(errorLog{l, ratelog.New(l)}, "", 0) }

// Write logs one line from net/http. It has to parse the text, because net/http reports handshake errors in no other
// way.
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
