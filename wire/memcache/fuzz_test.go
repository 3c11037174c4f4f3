package memcache_test

import (
	"bytes"
	"encoding/binary"
	"regexp"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/fronttest"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/store"
)

// answers are those of a server without any records to what is sent in pieces of that size.
func commandCounters(t *testing.T, in []byte, piece int) []byte {
	m := store.NewMemory(0)
	defer m.Close()
	s, err := memcache.New(memcache.Config{Store: m, AllowFlush: true})
	testutil.OK(t, err)
	defer s.Close()
	return fronttest.Answers(s, in, piece)
}

var digits = regexp.MustCompile(`\d+`)

// checkChunkingIndependent fails the test if the answers depend on how the requests arrive. It returns them.
func checkChunkingIndependent(t *testing.T, in []byte, piece uint8) []byte {
	if len(in) > 2000 {
		t.Skip() // how much of a long line arrives at a time does matter
	}
	whole := commandCounters(t, in, len(in)+1)
	pieces := commandCounters(t, in, int(piece)+1)
	if bytes.Contains(bytes.ToLower(in), []byte("stat")) || bytes.IndexByte(in, 0x10) >= 0 {
		return whole // figures, which change
	}
	// Times and versions change, too.
	same := bytes.Equal(digits.ReplaceAll(whole, nil), digits.ReplaceAll(pieces, nil))
	if in[0] == 0x80 {
		read := func(b []byte) string { return fronttest.Binary{}.Answer(b, new(fronttest.Versions)) }
		same = read(whole) == read(pieces)
	}
	if !same {
		t.Errorf("%q\nin pieces of %d:\n%q\nwhole:\n%q", in, int(piece)+1, pieces, whole)
	}
	return whole
}

func seed(f *testing.F, codec fronttest.Codec, names ...string) {
	for _, name := range names {
		for _, c := range fronttest.Read(f, "testdata/"+name+".txt") {
			var in strings.Builder
			for _, line := range c.Send {
				in.WriteString(codec.Request(strings.ReplaceAll(line, "$CAS", "3")))
			}
			if in.Len() < 2000 {
				f.Add([]byte(in.String()), uint8(1))
			}
		}
	}
}

// FuzzText sends anything to the text protocol. Each answer is whole, and none is of the other protocol.
func FuzzText(f *testing.F) {
	seed(f, fronttest.Text{}, "text", "meta")
	f.Fuzz(func(t *testing.T, in []byte, piece uint8) {
		if len(in) == 0 || in[0] == 0x80 {
			t.Skip()
		}
		if out := checkChunkingIndependent(t, in, piece); len(out) > 0 && !bytes.HasSuffix(out, []byte("\r\n")) {
			t.Errorf("%q is answered %q", in, out)
		}
	})
}

// FuzzBinary sends anything to the binary protocol.
func FuzzBinary(f *testing.F) {
	seed(f, fronttest.Binary{}, "binary")
	f.Fuzz(func(t *testing.T, in []byte, piece uint8) {
		if len(in) == 0 || in[0] != 0x80 {
			t.Skip()
		}
		for out := checkChunkingIndependent(t, in, piece); len(out) > 0; {
			if len(out) < 24 || out[0] != 0x81 || len(out) < 24+int(binary.BigEndian.Uint32(out[8:])) {
				t.Fatalf("%q is answered with %q", in, out)
			}
			out = out[24+int(binary.BigEndian.Uint32(out[8:])):]
		}
	})
}
