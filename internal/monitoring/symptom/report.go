package symptom

import (
	"encoding/json"
	"regexp"
	"slices"

	"github.com/distcache/distcache/internal/base/extension"
	"github.com/distcache/distcache/internal/protocol/codec"
)

const (
	maxReported    = 4096     // maxReported limits the symptoms that a server keeps from all reports together.
	maxCAName      = 64       // maxCAName limits the length of a reported Symptom.CA.
	maxFailure     = 16       // maxFailure limits the length of a reported Symptom.Failure.
	maxPerReport   = 16       // maxPerReport limits the symptoms in one report.
	maxReportBytes = 12 << 10 // maxReportBytes is more than maxPerReport valid symptoms need.
)

// A Report is what a proxy tells its servers. It holds until the next report, or until the connection closes.
type Report struct {
	Symptoms []Symptom `json:"symptoms,omitempty"`
	// Certificate describes the proxy's current certificate, which may be newer than that of the connection.
	Certificate Validity `json:"certificate,omitzero"`
}

// EmptyReport is the encoded report that a server assumes for a new connection.
const EmptyReport = codec.SymptomReport + "{}"

// A Reporter is the extension of a proxy; see package extension.
type Reporter interface {
	// SetReport makes the proxy report the symptoms in list and its own certificate to all its servers, now and after
	// reconnecting. The proxy adds [LastServer] by itself.
	SetReport(list []Symptom, own Validity)
}

// SetReport calls the [Reporter] of a *proxy.Proxy.
func SetReport(proxy any, list []Symptom, own Validity) {
	extension.As[Reporter](proxy).SetReport(list, own)
}

// EncodeReport returns the session ID that reports the symptoms in list, and the proxy's own certificate.
func EncodeReport(list []Symptom, own Validity) string {
	list, _ = abridge(list)
	list = slices.DeleteFunc(list, func(s Symptom) bool { return !s.isReportable() })
	// Marshal fails only for a year above 9999, which no certificate has.
	text, _ := json.Marshal(Report{Symptoms: list[:min(len(list), maxPerReport)], Certificate: own})
	return codec.SymptomReport + string(text)
}

// Receive records the report that the named proxy has sent on conn. text is the JSON after the ID. Receive
// ignores a malformed report, and symptoms that it does not know.
func (t *Tracker) Receive(conn Conn, proxy string, text []byte) {
	var r Report
	if len(text) > maxReportBytes || json.Unmarshal(text, &r) != nil {
		return
	}
	var list []Symptom
	for _, s := range r.Symptoms {
		if s.isReportable() && len(list) < maxPerReport {
			s.Proxy = proxy
			s.CA = notInName.ReplaceAllString(s.CA[:min(len(s.CA), maxCAName)], "_")
			s.Expires = s.Expires.UTC() // Symptoms are compared with ==.
			list = append(list, s)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.setReport(conn, list)
	if c := t.presented[conn]; c != nil && !r.Certificate.Until.IsZero() {
		c.Validity = r.Certificate
	}
}

// setReport replaces the symptoms that were reported on conn. The caller holds t.mu.
func (t *Tracker) setReport(conn Conn, list []Symptom) {
	t.reported -= len(t.reports[conn])
	delete(t.reports, conn)
	if len(list) > 0 && t.reported+len(list) <= maxReported {
		t.reports[conn] = list
		t.reported += len(list)
	}
}

// Any client can send a report, so it may contain only names, and no text of its own for the operator. clientPattern
// matches the names that package serve gives to clients.
var (
	notInName      = regexp.MustCompile(`[^\w.-]`)
	commandPattern = regexp.MustCompile(`^[\w|-]{0,32}$`)
	clientPattern  = regexp.MustCompile(
		`^([\w.-]{1,64} at )?([[:xdigit:].:]{0,45}|process \d{1,10} of user \d{1,10}|a local process)$`)
)

// isReportable reports whether s may be part of a Report.
func (s Symptom) isReportable() bool {
	rule, isKnown := rules[s.Cause]
	isOwnCertificate := s.Cause == Certificate && s.Client == "" // Report.Certificate covers it.
	if !isKnown || rule.nodeOnly || isOwnCertificate {
		return false
	}
	hasValidProtocol := s.Protocol == "" || slices.Contains(Protocols, s.Protocol)
	return hasValidProtocol && len(s.Failure) <= maxFailure && commandPattern.MatchString(s.Command) &&
		clientPattern.MatchString(s.Client)
}
