package rediscopy

import (
	"bufio"
	"errors"
	"io"
	"strings"
	"testing"
)

func parse(input string) (reply, error) {
	c := Conn{in: bufio.NewReader(strings.NewReader(input)), replyLeft: maxReplyBytes}
	return c.readValue(maxReplyDepth)
}

func TestMalformedReplies(t *testing.T) {
	for input, want := range map[string]error{
		"\n":                           errProtocol,
		"HTTP/1.1 400 Bad Request\r\n": errProtocol,
		strings.Repeat("*1\r\n", 100):  errProtocol,
		"$2000000000\r\n":              errReplyTooLarge,
		"*2000000000\r\n":              errReplyTooLarge,
		"$5\r\nab":                     io.ErrUnexpectedEOF,
	} {
		if _, err := parse(input); !errors.Is(err, want) {
			t.Errorf("%.30q: got %v, want %v", input, err, want)
		}
	}
}

func TestRefusalsOmitKeys(t *testing.T) {
	for _, input := range []string{
		"-ERR unknown command 'DUMP', with args beginning with: 'secret'\r\n",
		"-NOPERM User copier has no permissions to access the 'secret' key\r\n",
	} {
		r, err := parse(input)
		if err != nil || r.err == nil || strings.Contains(r.err.Error(), "secret") {
			t.Errorf("got the refusal %v and the error %v", r.err, err)
		}
	}
}

func TestOutageEndsTheJob(t *testing.T) {
	_, err := parse("-INDOUBT the cluster did not respond\r\n")
	if new(Report).note("database 0", "key", err) == nil {
		t.Error("the job would continue with the next key")
	}
}
