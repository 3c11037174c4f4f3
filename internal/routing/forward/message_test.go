package forward

import (
	"reflect"
	"testing"
	"time"
)

var request = Request{Key: Key{1, 2}, Arrival: 1 << 40, Timeout: time.Second, Waits: true,
	Commands: [][]byte{[]byte("first"), []byte("second")}}

func TestParseRequest(t *testing.T) {
	b := request.Encode()
	if got, ok := ParseRequest(b); !ok || !reflect.DeepEqual(got, request) {
		t.Errorf("got %+v, %v", got, ok)
	}
	invalid := map[string][]byte{
		"trailing data":     append(request.Encode(), 0),
		"another format":    append([]byte{format + 1}, b[1:]...),
		"no commands":       new(Request).Encode(),
		"too many commands": (&Request{Commands: make([][]byte, MaxCommands+1)}).Encode(),
		"too many bytes":    (&Request{Commands: [][]byte{make([]byte, MaxRequestBytes)}}).Encode(),
	}
	for n := range b {
		invalid[string(b[:n])] = b[:n]
	}
	for name, b := range invalid {
		if _, ok := ParseRequest(b); ok {
			t.Errorf("%q was accepted", name)
		}
	}
}

func TestStoredReplyNeedsItsKey(t *testing.T) {
	b := Response{Outcome: Stored, Version: 7, Reply: request.Key.Seal([]byte("the reply"))}.Encode()
	if got, ok := ParseResponse(b, &request); !ok || string(got.Reply) != "the reply" || got.Version != 7 {
		t.Errorf("got %+v, %v", got, ok)
	}
	other := request
	other.Key[0]++
	if _, ok := ParseResponse(b, &other); ok {
		t.Error("another key has decrypted the reply")
	}
	if _, ok := ParseResponse(Response{Outcome: Declined, Cause: len(request.Commands)}.Encode(), &request); ok {
		t.Error("a response has blamed a command that the request does not have")
	}
}
