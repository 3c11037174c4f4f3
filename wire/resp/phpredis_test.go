package resp_test

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// These tests pin the bytes of the shapes. Package cmd/internal/test/interop tries them with the real library.

const (
	okReply, queuedReply = "+OK\r\n", "+QUEUED\r\n"
	oomReply             = "-OOM command not allowed when used memory > 'maxmemory'.\r\n"
	valueTooLarge        = "-LIMIT string exceeds maximum allowed size (proto-max-bulk-len)\r\n"
)

var longQueued = "+QUEUED" + strings.Repeat(" ", 4094-len("+QUEUED")) + "*1\r\n"

// A failingServer is a server in a bubble whose store can fail.
type failingServer struct {
	store *fronttest.Remote
	log   testutil.Buffer
	dial  func() fronttest.Client
}

func startFailing(t *testing.T, cfg resp.Config) *failingServer {
	f := &failingServer{store: fronttest.NewRemote(t)}
	cfg.Store, cfg.Logger = f.store, slog.New(slog.NewTextHandler(&f.log, nil))
	s, err := resp.New(cfg)
	testutil.OK(t, err)
	f.dial = fronttest.Host(t, s)
	return f
}

// transactionFailures lists the ways in which a transaction of "SET b VALUE" and "SET a 1" fails as a whole.
var transactionFailures = []struct {
	name, value, reply string
	before             func(write bool) error
}{
	{"full store", "1", oomReply, failWrites(0, store.ErrFull)},
	{"unknown outcome", "1", outcomeUnknown, failWrites(0, wire.Disconnected)},
	{"timeout", "1", outcomeUnknown, failWrites(time.Minute, nil)},
	{"refused command", strings.Repeat("v", 101), valueTooLarge, nil},
}

func failWrites(after time.Duration, err error) func(write bool) error {
	return func(write bool) error {
		if !write {
			return nil
		}
		time.Sleep(after)
		return err
	}
}

// A failureTest tests a server that fails a transaction of the given commands with the error reply failure.
type failureTest func(t *testing.T, f *failingServer, commands []string, failure string)

func onEachTransactionFailure(t *testing.T, test failureTest) {
	for _, c := range transactionFailures {
		testutil.RunBubble(t, c.name, func(t *testing.T) {
			f := startFailing(t, resp.Config{MaxValue: 100})
			f.store.Before = c.before
			test(t, f, []string{command("SET", "b", c.value), command("SET", "a", "1")}, c.reply)
			synctest.Sleep(time.Minute) // A commit that has timed out must end within the bubble.
		})
	}
}

func TestPipelinedExecFailsForPHP(t *testing.T) {
	onEachTransactionFailure(t, func(t *testing.T, f *failingServer, commands []string, failure string) {
		c := f.dial()
		c.Send(command("MULTI") + commands[0] + commands[1] + command("EXEC"))
		c.Want(okReply + queuedReply + longQueued + failure)
		c.Send(command("ECHO", "next"))
		c.Want("$4\r\nnext\r\n")
	})
}

// TestLateExecFailsForPHP checks a pipeline whose EXEC arrives after the server has replied to all other commands.
func TestLateExecFailsForPHP(t *testing.T) {
	onEachTransactionFailure(t, func(t *testing.T, f *failingServer, commands []string, failure string) {
		c := f.dial()
		c.Send(command("MULTI") + commands[0] + commands[1])
		c.Want(okReply + queuedReply + queuedReply)
		c.Send(command("EXEC"))
		header := "-1 " + strings.TrimSpace(failure[1:])
		c.Want(header + strings.Repeat(" ", 253-len(header)) + failure)
		c.Send(command("ECHO", "next"))
		c.Want("$4\r\nnext\r\n")
	})
}

// sendStepwise sends a transaction up to its EXEC, and waits for the reply to each command.
func sendStepwise(c fronttest.Client, commands []string) {
	c.Send(command("MULTI"))
	c.Want(okReply)
	for _, queued := range commands {
		c.Send(queued)
		c.Want(queuedReply)
	}
}

func TestPlainExecFailsForPHP(t *testing.T) {
	onEachTransactionFailure(t, func(t *testing.T, f *failingServer, commands []string, failure string) {
		c := f.dial()
		c.Send(command("MULTI") + command("PING") + command("DISCARD")) // An earlier transaction must not count.
		c.Want(okReply + queuedReply + okReply)
		sendStepwise(c, commands)
		c.Send(command("EXEC"))
		line := strings.TrimSpace(failure)
		if got, want := c.Rest(), "*3 \n"+line+" \n"+line+"  "; got != want {
			t.Errorf("got %q, want %q and the end of the connection", got, want)
		}
		code, _, _ := strings.Cut(line[1:], " ")
		if want := `EXEC or SCAN" code=` + code; !strings.Contains(f.log.String(), want) {
			t.Errorf("the log %q lacks %q", f.log.String(), want)
		}
	})
}

// TestExecFailsPlainlyForOthers checks each sign that a client is not php-redis.
func TestExecFailsPlainlyForOthers(t *testing.T) {
	onEachTransactionFailure(t, func(t *testing.T, f *failingServer, commands []string, failure string) {
		for _, other := range []struct{ setup, exec string }{
			{"HELLO 3", command("EXEC")},
			{"CLIENT SETINFO lib-name Lettuce", command("EXEC")},
			{"PING", command("exec")},
			{"PING", "EXEC\r\n"},
		} {
			c := pushClient{f.dial()}.prepare(other.setup).Client
			c.Send(command("MULTI") + commands[0] + commands[1] + other.exec)
			c.Want(okReply + queuedReply + queuedReply + failure)
			synctest.Sleep(time.Minute)
			sendStepwise(c, commands)
			c.Send(other.exec)
			c.Want(failure)
			synctest.Sleep(time.Minute)
		}
	})
}

// TestHealthyTransactionForPHP checks that no reply is changed or held back, wherever a pipeline is cut.
func TestHealthyTransactionForPHP(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		f := startFailing(t, resp.Config{})
		exchanges := []struct{ send, want string }{
			{command("MULTI"), okReply},
			{command("SET", "k", "v"), queuedReply},
			{command("EXEC"), "*1\r\n+OK\r\n"},
			{command("WATCH", "k"), okReply},
			{command("SET", "k", "w"), okReply},
			{command("MULTI"), okReply},
			{command("GET", "k"), queuedReply},
			{command("EXEC"), "*-1\r\n"},
			{command("MULTI"), okReply},
			{command("GET"), "-ERR wrong number of arguments for 'get' command\r\n"},
			{command("GET", "k"), queuedReply},
			{command("EXEC"), "-EXECABORT Transaction discarded because of previous errors.\r\n"},
		}
		var input string
		for _, e := range exchanges {
			input += e.send
		}
		for cut := 1; cut < len(input); cut++ {
			c, sent := f.dial(), 0
			var before, after string
			for _, e := range exchanges {
				if sent += len(e.send); sent <= cut {
					before += e.want
				} else {
					after += e.want
				}
			}
			c.Send(input[:cut])
			synctest.Wait()
			c.Want(before)
			c.Send(input[cut:])
			c.Want(after)
			c.Close()
		}
	})
}

// TestMistakeOutranksRefusal checks that a transaction fails as in Redis if the client has got an error within it.
func TestMistakeOutranksRefusal(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := startFailing(t, resp.Config{MaxValue: 100}).dial()
		large := command("SET", "k", strings.Repeat("v", 101))
		const arity = "-ERR wrong number of arguments for 'get' command\r\n"
		const aborted = "-EXECABORT Transaction discarded because of previous errors.\r\n"
		c.Send(command("MULTI") + large + command("GET") + command("EXEC"))
		c.Want(okReply + queuedReply + arity + aborted)
		c.Send(command("MULTI") + command("GET") + large + command("EXEC"))
		c.Want(okReply + arity + queuedReply + aborted)
		c.Send(command("MULTI") + large + command("DISCARD") + command("MULTI") + command("EXEC"))
		c.Want(okReply + queuedReply + okReply + okReply + "*0\r\n")
	})
}

func TestScanFailsForPHP(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		f := startFailing(t, resp.Config{})
		failure := error(wire.Disconnected)
		f.store.Before = func(bool) error { return failure }
		for _, scan := range []string{command("SSCAN", "s", "0"), command("HSCAN", "h", "0")} {
			c, sent := f.dial(), time.Now()
			c.Send(scan)
			if got := c.Rest(); got != "" || time.Since(sent) < 100*time.Millisecond {
				t.Errorf("got %q after %v, want the end of the connection after 100ms", got, time.Since(sent))
			}
		}
		const unavailable = "-UNAVAILABLE no answer from the store\r\n"
		c := f.dial()
		c.Send(command("hscan", "h", "0"))
		c.Want(unavailable)
		c.Send(command("GET", "k"))
		c.Want(unavailable)
		c.Send(command("HSCAN", "h", "0") + command("ECHO", "next")) // php-redis cannot pipeline a scan.
		c.Want(unavailable + "$4\r\nnext\r\n")

		failure = wire.Denied // A library would resend this command for ever.
		c.Send(command("HSCAN", "h", "0"))
		if got := c.Line(); !strings.HasPrefix(got, "-NOPERM") {
			t.Errorf("got %q, want NOPERM", got)
		}
	})
}

// TestWaitEndsBeforePHPTimeout checks that in an outage of 55 s, only a client that may be php-redis gets an error.
func TestWaitEndsBeforePHPTimeout(t *testing.T) {
	for name, cfg := range map[string]resp.Config{
		"QueueWait":  {QueueWait: 2 * time.Minute},
		"OutageWait": {OutageWait: 2 * time.Minute},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			f, recovery := startFailing(t, cfg), time.Now().Add(time.Minute)
			f.store.Before = func(bool) error {
				if left := time.Until(recovery); left > 0 && left <= 55*time.Second {
					return wire.Disconnected
				}
				return nil
			}
			php := pushClient{f.dial()}.prepare("BLPOP jobs 0.01")
			other := pushClient{f.dial()}.prepare("BLPOP jobs 0.01")
			synctest.Sleep(5 * time.Second)
			php.Send(command("LLEN", "jobs"))
			other.Send(command("llen", "jobs"))
			php.Want(loading)
			other.Want(":0\r\n")
		})
	}
}
