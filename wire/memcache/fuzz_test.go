package memcache_test

import (
	"bytes"
	"encoding/binary"
	"regexp"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/store"
)

// responses sends the given input bytes to a new server with an empty store, and returns the server's responses. The
// parameter piece is the number of bytes sent at a time, and db is the client's database.
func responses(t *testing.T, in []byte, piece int, db uint8) []byte {
	m := store.NewMemory(0)
	defer m.Close()
	s, err := memcache.New(memcache.Config{Store: m, AllowFlush: true})
	testutil.OK(t, err)
	defer s.Close()
	return fronttest.Answers(memcache.DatabaseConns{Server: s, DB: db}, in, piece)
}

var digits = regexp.MustCompile(`\d+`)

// checkChunkingIndependent checks that a server's responses do not depend on how its input is split, nor on the
// database. It sends the input once in a single chunk, and to each database in chunks of piece+1 bytes. It returns the
// responses from the first run.
func checkChunkingIndependent(t *testing.T, in []byte, piece uint8) []byte {
	if len(in) > 2000 {
		t.Skip() // Skip long inputs. The response to an overlong line may depend on how the line is split into chunks.
	}
	whole := responses(t, in, len(in)+1, 0)
	for _, db := range databases {
		pieces := responses(t, in, int(piece)+1, db)
		if bytes.Contains(bytes.ToLower(in), []byte("stat")) || bytes.IndexByte(in, 0x10) >= 0 {
			continue // Do not compare the responses to a stats request, because statistics differ between runs.
		}
		// Ignore digits, because times and versions also differ between runs.
		same := bytes.Equal(digits.ReplaceAll(whole, nil), digits.ReplaceAll(pieces, nil))
		if in[0] == 0x80 {
			read := func(b []byte) string { return fronttest.Binary{}.Answer(b, new(fronttest.Versions)) }
			same = read(whole) == read(pieces)
		}
		if !same {
			t.Errorf("responses to %q differ\nin chunks of %d bytes in database %d:\n%q\nunsplit:\n%q", in,
				int(piece)+1, db, pieces, whole)
		}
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

// FuzzText checks that, for any text protocol input, the responses end with a complete line and do not depend on how
// the input is split into chunks.
func FuzzText(f *testing.F) {
	seed(f, fronttest.Text{}, "text", "meta")
	f.Fuzz(func(t *testing.T, in []byte, piece uint8) {
		testutil.SerialBubble(t, func(t *testing.T) {
			if len(in) == 0 || in[0] == 0x80 {
				t.Skip()
			}
			if out := checkChunkingIndependent(t, in, piece); len(out) > 0 && !bytes.HasSuffix(out, []byte("\r\n")) {
				t.Errorf("request %q: got %q, want a response that ends with CRLF", in, out)
			}
		})
	})
}

// FuzzBinary checks that, for any binary protocol input, the responses are complete packets and do not depend on how
// the input is split into chunks.
func FuzzBinary(f *testing.F) {
	seed(f, fronttest.Binary{}, "binary")
	f.Fuzz(func(t *testing.T, in []byte, piece uint8) {
		testutil.SerialBubble(t, func(t *testing.T) {
			if len(in) == 0 || in[0] != 0x80 {
				t.Skip()
			}
			for out := checkChunkingIndependent(t, in, piece); len(out) > 0; {
				if len(out) < 24 || out[0] != 0x81 || len(out) < 24+int(binary.BigEndian.Uint32(out[8:])) {
					t.Fatalf("request %q: got %q, want a complete binary response", in, out)
				}
				out = out[24+int(binary.BigEndian.Uint32(out[8:])):]
			}
		})
	})
}
