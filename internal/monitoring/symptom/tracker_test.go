package symptom

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
)

func wantList(t *testing.T, tracker *Tracker, want ...Symptom) {
	t.Helper()
	if got := tracker.List(); !slices.Equal(got, want) {
		t.Fatalf("the symptoms are %q, want %q", got, want)
	}
}

// send delivers an encoded report as a server would.
func send(to *Tracker, conn Conn, proxy, report string) {
	to.Receive(conn, proxy, []byte(strings.TrimPrefix(report, codec.SymptomReport)))
}

var flush = Symptom{Cause: FlushForbidden, Protocol: Redis, Command: "flushdb", DB: 1, Client: "10.0.0.1"}

func TestRepeatedEventsAreReportedForOneWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := NewTracker()
		for range 3 * repeatedly { // Occasional events never add up.
			tracker.Add(flush, 1)
			wantList(t, tracker)
			time.Sleep(Window / 3)
		}
		tracker.Add(flush, repeatedly)
		time.Sleep(Window - time.Second)
		wantList(t, tracker, flush)
		time.Sleep(time.Second)
		wantList(t, tracker)
		if len(tracker.histories) != 0 {
			t.Error("the history was not freed")
		}
	})
}

func TestCertificateWarningEndsWithItsCause(t *testing.T) {
	const day = 24 * time.Hour
	forOneYear := func() Validity { return Validity{From: time.Now(), Until: time.Now().Add(365 * day)} }
	for name, end := range map[string]func(*Tracker){
		"a new connection has a new certificate": func(tracker *Tracker) { tracker.Presented(2, "web1", forOneYear()) },
		"a proxy reports a new certificate": func(tracker *Tracker) {
			send(tracker, 1, "web1", EncodeReport(nil, forOneYear()))
		},
		"the client stays away": func(tracker *Tracker) {
			tracker.Closed(1)
			time.Sleep(Window)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tracker, old := NewTracker(), forOneYear()
				tracker.Presented(1, "web1", old)
				time.Sleep(350 * day)
				wantList(t, tracker)
				time.Sleep(2 * day)
				wantList(t, tracker, Symptom{Cause: Certificate, Client: "web1", Expires: old.Until})
				end(tracker)
				wantList(t, tracker)
			})
		})
	}
}

func TestReportHoldsUntilReplacedOrClosed(t *testing.T) {
	tracker, reported := NewTracker(), flush
	reported.Proxy = "web1"
	for conn := range 2 {
		send(tracker, conn, "web1", EncodeReport([]Symptom{flush}, Validity{}))
	}
	wantList(t, tracker, reported)
	tracker.Closed(0)
	wantList(t, tracker, reported)
	send(tracker, 1, "web1", EmptyReport)
	wantList(t, tracker)
	if got := EncodeReport(nil, Validity{}); got != EmptyReport {
		t.Errorf("a healthy proxy would send %q", got)
	}
}

func TestInvalidReportsAreIgnored(t *testing.T) {
	for _, report := range []string{
		``, `[`, `{"symptoms":7}`,
		`{"symptoms":[{"cause":"of-a-later-version"}]}`,
		`{"symptoms":[{"cause":"memory"}]}`,
		`{"symptoms":[{"cause":"limit","protocol":"free text"}]}`,
		`{"symptoms":[{"cause":"limit","command":"set\n"}]}`,
		`{"symptoms":[{"cause":"limit","client":"free text"}]}`,
		`{"symptoms":[{"cause":"limit"}]}` + strings.Repeat(" ", maxReportBytes),
	} {
		tracker := NewTracker()
		send(tracker, 1, "web1", report)
		wantList(t, tracker)
	}
}

func TestManyProxiesDoNotHideOtherWarnings(t *testing.T) {
	tracker, other := NewTracker(), flush
	other.DB = 2
	for conn := range 1000 {
		common := flush
		common.Client = fmt.Sprintf("process %d of user 33", conn)
		send(tracker, conn, fmt.Sprintf("web%03d", conn/2), EncodeReport([]Symptom{common}, Validity{}))
	}
	send(tracker, "last", "worker", EncodeReport([]Symptom{other}, Validity{}))
	tracker.Add(flush, repeatedly)
	got := tracker.Warnings()[KindRefusedRequests]
	want := []string{"the Redis command", "proxy web000, proxy web001, proxy web002 and 497 more: ", "proxy worker: "}
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		t.Errorf("the warnings are %q", got)
	}
}

func TestReportsAndWarningsAreBounded(t *testing.T) {
	tracker := NewTracker()
	for conn := range maxReported + 1 {
		s := Symptom{Cause: Unsupported, Command: fmt.Sprint(conn)}
		send(tracker, conn, "web1", EncodeReport([]Symptom{s}, Validity{}))
	}
	got := tracker.Warnings()[KindRefusedRequests]
	more := fmt.Sprintf("and %d more", maxReported-maxPerCause)
	if len(got) != maxPerCause || !strings.Contains(got[maxPerCause-1], more) {
		t.Errorf("the warnings are %q", got)
	}
	tracker.Closed(0)
	send(tracker, "new", "web2", EncodeReport([]Symptom{flush}, Validity{}))
	if n := len(tracker.List()); n != maxReported {
		t.Errorf("there are %d symptoms after one proxy has replaced another", n)
	}
}

func TestProxyReportsOnlyTheNameOfItsCA(t *testing.T) {
	proxy, node := NewTracker(), NewTracker()
	ca := &x509.Certificate{NotAfter: time.Now().UTC().Add(time.Hour)}
	ca.Subject.CommonName = "Web CA\n" + strings.Repeat("x", 100)
	proxy.CheckCA(ca)
	send(node, 1, "web1", EncodeReport(proxy.List(), Validity{}))
	name := "Web_CA_" + strings.Repeat("x", maxCAName-len("Web_CA_"))
	wantList(t, node, Symptom{Cause: ExpiringCA, CA: name, Expires: ca.NotAfter, Proxy: "web1"})
	ca.NotAfter = ca.NotAfter.AddDate(1, 0, 0)
	proxy.CheckCA(ca)
	wantList(t, proxy)
}

func TestEveryCauseHasItsOwnDescription(t *testing.T) {
	seen := make(map[string]bool)
	for cause := range rules {
		s := Symptom{Cause: cause, Protocol: Redis, Detail: "detail"}
		if seen[s.String()] || !slices.Contains(Kinds, s.Kind()) {
			t.Errorf("%s has the kind %q and the description %q", cause, s.Kind(), s)
		}
		seen[s.String()] = true
	}
}
