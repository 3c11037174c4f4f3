package wire_test

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// fullFrameHeader is the header, in hex, of a 2048-byte frame that is not the last of its message (an ADD with UID 1).
const fullFrameHeader = "00110000 00 00000001 00 00 00 0800"

func fullFrame() string { return fullFrameHeader + strings.Repeat("00", 2048) }

// feedByteByByte sends b to a Reader one byte at a time. It returns the number of bytes that the Reader consumed before
// its first error, and that error.
func feedByteByByte(t *testing.T, b []byte, rules wire.Rules) (int, error) {
	t.Helper()
	ours, theirs := net.Pipe()
	taken := make(chan int)
	go func() {
		n := 0
		defer func() { taken <- n }()
		defer theirs.Close()
		for ; n < len(b); n++ {
			if _, err := theirs.Write(b[n : n+1]); err != nil {
				return
			}
		}
	}()
	r := wire.NewReader(ours, rules)
	var err error
	for m := (wire.Message{}); err == nil; {
		err = r.Read(&m)
	}
	ours.Close()
	return <-taken, err
}

// TestRules checks that the Reader reports each protocol violation at the first invalid byte, without reading further.
func TestRules(t *testing.T) {
	const rest = "ffffffffffffffffffffffffffffffff"
	sixteen := strings.Repeat(fullFrame(), 15)
	frame := framing.HeaderSize + framing.MaxFrameData
	for _, x := range []struct {
		name string
		hex  string
		err  error
		at   int // number of bytes consumed before the error
	}{
		{"version, first byte", "01" + rest, framing.ErrVersion, 1},
		{"version, second byte", "0010" + rest, framing.ErrVersion, 2},
		{"another protocol", "474554202f20485454502f312e310d0a", framing.ErrVersion, 1},
		{"response", "00110000 01" + rest, framing.ErrDirection, 5},
		{"direction of 2", "0011ffff 02" + rest, framing.ErrDirection, 5},
		{"class", "00110000 00 ffffffff 01" + rest, framing.ErrClass, 10},
		{"peer class", "00110000 00 ffffffff 70" + rest, framing.ErrClass, 10},
		{"operation", "00110000 00 ffffffff 00 04" + rest, framing.ErrOperation, 11},
		{"complete", "00110000 00 ffffffff 00 03 02" + rest, framing.ErrComplete, 12},
		{"length, high byte", "00110000 00 ffffffff 00 03 01 09" + rest, framing.ErrFrameLen, 13},
		{"length of 2049", "00110000 00 ffffffff 00 03 01 0801" + rest, framing.ErrFrameLen, 14},
		{"incomplete and 2047", "00110000 00 ffffffff 00 03 00 07ff" + rest, framing.ErrShort, 13},
		{"incomplete and empty", "00110000 00 ffffffff 00 03 00 0000" + rest, framing.ErrShort, 13},
		{"incomplete and 2049", "00110000 00 ffffffff 00 03 00 0801" + rest, framing.ErrFrameLen, 14},
		{"another uid", fullFrame() + "00110000 00 00000100" + rest, framing.ErrMixed, frame + 8},
		{"another operation", fullFrame() + "00110000 00 00000001 00 01" + rest, framing.ErrMixed, frame + 11},
		{"a bad second frame", fullFrame() + "00120000" + rest, framing.ErrVersion, frame + 2},
		{"a 17th frame", sixteen + fullFrameHeader + rest, framing.ErrTooLong, 15*frame + 12},
		{"after a good message", "00110000 00 00000001 00 01 01 0001 78" + "02" + rest, framing.ErrVersion, 16},
		{"end in a header", "00110000 00 0000", framing.ErrTruncated, 7},
		{"end in the data", "00110000 00 00000001 00 01 01 0002 78", framing.ErrTruncated, 15},
		{"end between frames", fullFrame(), framing.ErrTruncated, frame},
		{"end between messages", "00110000 00 00000001 00 01 01 0001 78", io.EOF, 15},
		{"nothing", "", io.EOF, 0},
	} {
		testutil.RunBubble(t, x.name, func(t *testing.T) {
			n, err := feedByteByByte(t, unhex(t, x.hex), wire.Requests)
			if !errors.Is(err, x.err) || n != x.at {
				t.Errorf("%v after %d bytes, want %v after %d", err, n, x.err, x.at)
			}
			if corrupt := x.err != io.EOF; errors.Is(err, wire.ErrCorrupt) != corrupt {
				t.Errorf("%v: corruption should be %v", err, corrupt)
			}
		})
	}
	testutil.RunBubble(t, "request to a client", func(t *testing.T) {
		n, err := feedByteByByte(t, unhex(t, "00110000 00"+rest), wire.Responses)
		if err != framing.ErrDirection || n != 5 {
			t.Errorf("%v after %d bytes", err, n)
		}
	})
}

// TestLongestMessage checks that the payload limit is enforced exactly, even if it is not a multiple of the frame size.
func TestLongestMessage(t *testing.T) {
	odd := wire.Rules{Class: codec.ClassPeer, Ops: 9, MaxPayload: 5000}
	for _, x := range []struct {
		rules wire.Rules
		size  int
		want  error
	}{
		{odd, 0, nil}, {odd, 4096, nil}, {odd, 5000, nil},
		{odd, 5001, framing.ErrTooLong}, {odd, 6144, framing.ErrTooLong}, {odd, 9000, framing.ErrTooLong},
		{wire.Requests, wire.MaxPayload, nil}, {wire.Requests, wire.MaxPayload + 1, framing.ErrTooLong},
	} {
		b := wire.AppendMessage(nil, &wire.Message{Op: x.rules.Class.Op(3), Payload: make([]byte, x.size)})
		var m wire.Message
		if err := wire.NewReader(iotest.OneByteReader(bytes.NewReader(b)), x.rules).Read(&m); err != x.want {
			t.Errorf("%d bytes of %d: %v, want %v", x.size, x.rules.MaxPayload, err, x.want)
		}
	}
}

// TestReadErrors checks that the Reader returns the connection's errors unchanged. It also checks that reading can
// continue after a timeout that interrupts the first frame header of a message.
func TestReadErrors(t *testing.T) {
	broken := errors.New("cable cut")
	src := io.MultiReader(bytes.NewReader([]byte{0, 0x11}), iotest.ErrReader(broken))
	var m wire.Message
	if err := wire.NewReader(src, wire.Requests).Read(&m); err != broken {
		t.Errorf("%v, want %v", err, broken)
	}

	b := wire.AppendMessage(nil, &wire.Message{UID: 5, Op: wire.OpGet, Payload: []byte("id")})
	r := wire.NewReader(iotest.TimeoutReader(iotest.OneByteReader(bytes.NewReader(b))), wire.Requests)
	testutil.OK(t, r.Wait())
	if err := r.Read(&m); err != iotest.ErrTimeout {
		t.Fatalf("%v, want a timeout", err)
	}
	if err := r.Read(&m); err != nil || m.UID != 5 {
		t.Errorf("after the timeout: %v, %+v", err, m)
	}
}

// TestReaderAllocations checks that the Reader does not allocate in two cases: when a header announces data that never
// arrives, and when the caller's buffer is large enough for the message.
func TestReaderAllocations(t *testing.T) {
	src := new(bytes.Reader)
	r := wire.NewReader(src, wire.Requests)
	claims := unhex(t, "00110000 00 00000001 00 00 01 0800")
	claims = append(claims, make([]byte, 2047)...)
	if n := testing.AllocsPerRun(100, func() {
		var m wire.Message
		src.Reset(claims)
		r.Reset(src)
		if err := r.Read(&m); err != framing.ErrTruncated {
			t.Fatal(err)
		}
		if cap(m.Payload) != 0 {
			t.Fatalf("%d bytes kept for a frame that never came", cap(m.Payload))
		}
	}); n != 0 {
		t.Errorf("got %v allocations for a truncated frame, want 0", n)
	}

	b := wire.AppendMessage(nil, &wire.Message{Op: wire.OpAdd, Payload: make([]byte, wire.MaxPayload)})
	var m wire.Message
	out := make([]byte, 0, len(b))
	if n := testing.AllocsPerRun(100, func() {
		src.Reset(b)
		r.Reset(src)
		testutil.OK(t, r.Read(&m))
		out = wire.AppendMessage(out[:0], &m)
	}); n != 0 {
		t.Errorf("got %v allocations with preallocated buffers, want 0", n)
	}
	if !bytes.Equal(out, b) {
		t.Error("the message changed in a round trip")
	}
}

func FuzzFrameHeader(f *testing.F) {
	for _, s := range []string{
		"00110000 00 00000001 00 00 01 001d", fullFrameHeader,
		"00110000 01 00000001 00 00 01 0001", "00110000 00 00000001 00 04 01 0001",
		"00110000 00 00000001 00 00 00 0000", "00110000 00 00000001 00 00 01 0801", "00120000 00", "0011",
	} {
		f.Add(unhex(f, s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		b = b[:min(len(b), framing.HeaderSize)]
		read := func(src io.Reader) error {
			var m wire.Message
			return wire.NewReader(src, wire.Requests).Read(&m)
		}
		whole, bytewise := read(bytes.NewReader(b)), read(iotest.OneByteReader(bytes.NewReader(b)))
		if whole != bytewise {
			t.Fatalf("%v at once, %v byte by byte", whole, bytewise)
		}
		good := len(b) == framing.HeaderSize && b[0] == 0 && b[1] == 0x11 && b[4] == 0 && b[9] == 0 && b[10] < 4 &&
			b[11] == 1 && b[12] == 0 && b[13] == 0
		switch {
		case good && whole != nil, !good && whole == nil:
			t.Fatalf("%x: %v", b, whole)
		case whole != nil && whole != io.EOF && !errors.Is(whole, wire.ErrCorrupt):
			t.Fatalf("%v does not match ErrCorrupt", whole)
		}
	})
}

// FuzzReader checks that Rules.Parse and Reader agree on every input, and that each accepted message survives
// re-encoding unchanged.
func FuzzReader(f *testing.F) {
	f.Add(unhex(f, "00110000 00 00000001 00 00 01 001d"+
		"0000ea60 00000010 30313233343536373839616263646566 68656c6c6f"), false)
	f.Add(unhex(f, "00110000 01 00000003 00 01 00 0800"+strings.Repeat("a5", 2048)+
		"00110000 01 00000003 00 01 01 03b8"+strings.Repeat("a5", 952)), true)
	f.Add(unhex(f, fullFrame()+"00110000 00 00000001 00 00 01 0000"), false)
	f.Add(unhex(f, strings.Repeat("00110000 00 00000002 00 02 01 0002 3031", 3)+"ff"), false)
	f.Add(wire.AppendMessage(nil, &wire.Message{Payload: make([]byte, wire.MaxPayload)}), false)
	f.Add(wire.AppendMessage(nil, &wire.Message{Payload: make([]byte, wire.MaxPayload+1)}), false)
	f.Fuzz(func(t *testing.T, b []byte, response bool) {
		r := wire.NewReader(bytes.NewReader(b), rules(response))
		rest := bytes.Clone(b)
		for taken := 0; ; {
			var m, parsed wire.Message
			err := r.Read(&m)
			n, parseErr := rules(response).Parse(&parsed, rest)
			switch {
			case err == nil && (parseErr != nil || !equal(&parsed, &m)):
				t.Fatalf("%+v is parsed as %+v, %v", m, parsed, parseErr)
			case (err == io.EOF || err == framing.ErrTruncated) && (n != 0 || parseErr != nil):
				t.Fatalf("a message that is not whole is parsed as %d bytes, %v", n, parseErr)
			case err != nil && err != io.EOF && err != framing.ErrTruncated && parseErr != err:
				t.Fatalf("parsing says %v, reading %v", parseErr, err)
			}
			rest = rest[n:]
			if err != nil {
				if err != io.EOF && !errors.Is(err, wire.ErrCorrupt) {
					t.Fatalf("%v does not match ErrCorrupt", err)
				}
				if err == io.EOF && taken > len(b) {
					t.Fatalf("%d bytes read of %d", taken, len(b))
				}
				return
			}
			if len(m.Payload) > wire.MaxPayload || m.Response != response || m.Op >= codec.UserOps {
				t.Fatalf("accepted the invalid message %+v", m)
			}
			taken += framing.Size(len(m.Payload))
			again := readOne(t, wire.AppendMessage(nil, &m), response)
			if !equal(&again, &m) {
				t.Fatalf("%+v comes back as %+v", m, again)
			}
		}
	})
}
