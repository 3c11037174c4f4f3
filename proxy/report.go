package proxy

import (
	"github.com/distcache/distcache/internal/core/symptom"
	"github.com/distcache/distcache/wire"
)

func init() {
	symptom.SetReport = func(p any, report string) { p.(*Proxy).report.Store(&report) }
}

// sendReport tells the server what the proxy's clients suffer, if that has changed; see package symptom. Like
// requestLeaderHint, it must be called only right after the server has served a request.
func (w *watcher) sendReport() {
	report := w.p.report.Load()
	if report == nil || *report == w.reported {
		return
	}
	if _, err := w.l.conn.Start(wire.OpHave, []byte(*report), func([]byte, error) {}); err == nil {
		w.reported = *report
	}
}
