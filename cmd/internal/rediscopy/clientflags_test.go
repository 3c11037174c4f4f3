package rediscopy

import (
	"bytes"
	"net"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// flaggedData has strings with and without client flags, and a stream, whose record uses the flags internally.
const flaggedData = `DC.SET login 5000000 x 1; DC.SET forever 0 y 4294967295; SET plain z;
	XADD jobs 1-1 a b; XGROUP CREATE jobs workers 0; XREADGROUP GROUP workers one STREAMS jobs >`

// A rewritingLink passes each write of a Conn to rewrite, and sends the result.
type rewritingLink struct {
	net.Conn
	rewrite func([]byte) []byte
}

func (l rewritingLink) Write(b []byte) (int, error) {
	_, err := l.Conn.Write(l.rewrite(b))
	return len(b), err
}

// asOlderRelease returns a connection to the server of c on which DC.FLAGS and DC.SET are unknown commands.
func asOlderRelease(c *Conn) *Conn {
	rename := func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("DC."), []byte("NO.")) }
	return NewConn(rewritingLink{c.nc, rename}, c.name, testutil.Timeout)
}

// expectFlagsUnchecked checks that Compare finds no difference, and whether it says that it has skipped the flags.
func expectFlagsUnchecked(t *testing.T, job *Job, want bool) {
	t.Helper()
	report, err := job.Compare()
	testutil.OK(t, err)
	if len(report.Problems) > 0 || report.FlagsUnchecked != want {
		t.Errorf("the report is %+v, want no problems and FlagsUnchecked = %t", report, want)
	}
}

func TestCopyKeepsClientFlags(t *testing.T) {
	for name, forbidden := range map[string][]string{"with MULTI": nil, "without MULTI": {"MULTI", "EXEC", "DISCARD"}} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			job := Job{Source: startDistcache(t), Target: startDistcache(t)}
			execute(t, job.Source, flaggedData)
			execute(t, job.Target, "DC.SET plain 0 z 7")
			job.Source = restricted(job.Source, forbidCommands(forbidden...))
			warnings := recordWarnings(&job)
			expectProblems(t, job.Copy)
			expectFlagsUnchecked(t, &job, false)
			expectWarning(t, warnings, "")
			for read, want := range map[string]string{
				"DC.FLAGS login": "1", "DC.FLAGS forever": "4294967295", "DC.FLAGS plain": "0", "DC.FLAGS jobs": "0",
				"MGET login forever plain": "[x y z]", "TTL forever": "-1",
			} {
				expectReply(t, job.Target, read, want)
			}
			execute(t, job.Target, "SET forever y")
			expectProblems(t, job.Compare, errOtherFlags)
		})
	}
}

func TestValuesAreNotCopiedWithoutTheirFlags(t *testing.T) {
	check := func(t *testing.T, target *Conn) {
		job := Job{Source: startDistcache(t), Target: target}
		execute(t, job.Source, flaggedData)
		expectProblems(t, job.Copy, errNoFlags)
		expectReply(t, job.Target, "EXISTS login forever", "0")
		expectReply(t, job.Target, "EXISTS plain jobs", "2")

		execute(t, job.Target, "SET login x PX 5000000; SET forever y")
		expectProblems(t, job.Compare, errNoFlags)
	}
	t.Run("Redis", func(t *testing.T) {
		testutil.Large(t)
		check(t, startRedis(t))
	})
	testutil.RunBubble(t, "older release", func(t *testing.T) { check(t, asOlderRelease(startDistcache(t))) })
}

func TestTargetThatForbidsWritingFlagsFailsTheCopy(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		job := Job{Source: startDistcache(t), Target: startDistcache(t)}
		execute(t, job.Source, "DC.SET login 0 x 1; SET plain z")
		job.Target = restricted(job.Target, forbidCommands("DC.SET", "RESTORE"))
		expectProblems(t, job.Copy, errCommandForbidden)
		expectReply(t, job.Target, "SCAN 0 COUNT 1000", "[0 [plain]]")
	})
}

func TestFlagsInTargetDifferFromRedis(t *testing.T) {
	testutil.Large(t)
	job := Job{Source: startRedis(t), Target: startDistcache(t)}
	execute(t, job.Source, "SET login x")
	warnings := recordWarnings(&job)
	expectProblems(t, job.Copy)
	expectFlagsUnchecked(t, &job, false)
	expectWarning(t, warnings, "")
	execute(t, job.Target, "DC.SET login 0 x 1")
	expectProblems(t, job.Compare, errOtherFlags)
}

func TestHiddenFlagsPreventACopyAndAreReportedAsUnchecked(t *testing.T) {
	for warning, hide := range map[string]func(*testing.T, *Conn) *Conn{
		"does not know DC.FLAGS": func(_ *testing.T, c *Conn) *Conn { return asOlderRelease(c) },
		"may not send DC.FLAGS": func(_ *testing.T, c *Conn) *Conn {
			return restricted(c, forbidCommands("DC.FLAGS"))
		},
	} {
		testutil.RunBubble(t, warning, func(t *testing.T) {
			hidden := startDistcache(t)
			execute(t, hidden, "DC.SET forever 0 y 4294967295")
			job := Job{Source: hide(t, hidden), Target: startDistcache(t)}
			warnings := recordWarnings(&job)
			if _, err := job.Copy(); err != errHiddenFlags {
				t.Errorf("Copy returns %v, want %v", err, errHiddenFlags)
			}
			expectReply(t, job.Target, "DBSIZE", "0")
			expectWarning(t, warnings, warning)
			execute(t, job.Target, "SET forever y")
			expectFlagsUnchecked(t, &job, true)
			expectFlagsUnchecked(t, &Job{Source: job.Target, Target: job.Source}, true)

			execute(t, job.Target, "DC.SET forever 0 y 4294967295") // These flags may well be equal.
			expectFlagsUnchecked(t, &job, true)
		})
	}
}

func TestValueAndFlagsAreReadAtomically(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		records := newStore(t)
		writer := serveStore(t, records)
		execute(t, writer, "DC.SET login 0 old 1")

		source := serveStore(t, records)
		job := Job{Source: source, Target: startDistcache(t)}
		testutil.OK(t, job.Check())

		// Another client replaces the value after the server has answered all commands before DUMP.
		commands := source.valueCommands("login")
		replies, err := source.pipeline(commands[:len(commands)/2])
		testutil.OK(t, err)
		execute(t, writer, "DC.SET login 0 new 2")
		rest, err := source.pipeline(commands[len(commands)/2:])
		testutil.OK(t, err)

		payload, flags, err := source.parseValue(append(replies, rest...))
		testutil.OK(t, err)
		_, value, err := dump{payload: payload.text}.decode()
		testutil.OK(t, err)
		if got := string(value) + " " + flags; got != "new 2" {
			t.Errorf("got the value and flags %q, want those of one write", got)
		}
	})
}

func TestValueWithUnknownFlagsIsNotRead(t *testing.T) {
	const tooLarge, aborted = refusal("LIMIT"), refusal("EXECABORT")
	direct := &Conn{flags: flagsShown}
	inMulti := &Conn{flags: flagsShown, allowsMulti: true}
	for name, test := range map[string]struct {
		conn    *Conn
		replies []reply
		want    error
	}{
		"flags refused":    {direct, []reply{{err: errCommandForbidden}, {text: "payload"}}, errCommandForbidden},
		"string too large": {direct, []reply{{text: "1"}, {err: tooLarge}}, tooLarge},
		"not queued":       {inMulti, []reply{{}, {}, {err: errCommandForbidden}, {err: aborted}}, errCommandForbidden},
		"EXEC refused":     {inMulti, []reply{{}, {}, {}, {err: tooLarge}}, tooLarge},
	} {
		if _, _, err := test.conn.parseValue(test.replies); err != test.want {
			t.Errorf("%s: got %v, want %v", name, err, test.want)
		}
	}
	payload, _, err := direct.parseValue([]reply{{isNull: true}, {text: "payload"}})
	if err != nil || !payload.isNull {
		t.Errorf("a key that was created after DC.FLAGS gave %+v and %v, want a missing key", payload, err)
	}
}

func TestKeyWithForbiddenFlagsFailsTheCopy(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		job := Job{Source: startDistcache(t), Target: startDistcache(t)}
		execute(t, job.Source, "DC.SET login 0 x 1; DC.SET other 0 y 1")
		job.Source = restricted(job.Source, forbidKeys("other"))
		expectProblems(t, job.Copy, "NOPERM")
		expectReply(t, job.Target, "KEYS *", "[login]")
	})
}

// Access rules may limit a client to the job's databases, and a node logs each refusal.
func TestCheckForFlagsUsesOnlyTheJobsDatabase(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		job := Job{Source: startDistcache(t), Target: startDistcache(t), Databases: []int{2}, TargetDatabase: new(3)}
		testutil.OK(t, job.Check())
		for c, want := range map[*Conn]string{job.Source: " db=2 ", job.Target: " db=3 "} {
			if got := ask(t, c, "CLIENT INFO"); !strings.Contains(got, want) {
				t.Errorf("the connection is %q, want%s", got, want)
			}
		}
	})
}
