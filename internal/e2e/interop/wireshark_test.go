package interop

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// TestWireshark checks that the Wireshark dissector decodes recorded traffic into the same messages as dc_snoop.
func TestWireshark(t *testing.T) {
	needs(t, "tshark")
	t.Parallel()
	for name, golden := range map[string]string{"conversation": "text", "state": "state", "proxy": "proxy",
		"watch": "watch", "witness": "witness"} {
		t.Run(name, func(t *testing.T) {
			dir := testutil.SourcePath("snoop/testdata")
			record, err := os.ReadFile(filepath.Join(dir, name+".rec"))
			testutil.OK(t, err)
			want, err := os.ReadFile(filepath.Join(dir, golden+".golden"))
			testutil.OK(t, err)
			file := filepath.Join(t.TempDir(), "capture.pcap")
			testutil.OK(t, os.WriteFile(file, capture(t, string(record)), 0o600))
			got := output(t, "tshark", "-r", file,
				"-X", "lua_script:"+testutil.SourcePath("docs/wireshark/distcache.lua"),
				"-T", "fields", "-E", "aggregator=;", "-e", "distcache.summary")
			if got, want := messages(got), messages(string(want)); got != want {
				t.Errorf("tshark decoded\n%s\nwant, as dc_snoop decodes it,\n%s", got, want)
			}
		})
	}
}

var message = regexp.MustCompile(`(ADD|GET|REMOVE|HAVE|LOAD|STORE|ERASE|CLEAR|CHANGE|WATCH|TERM|PROVEN) +uid=[^;\n]*`)

// messages extracts the protocol message summaries from text, one per line, with runs of spaces collapsed.
func messages(text string) string {
	var all []string
	for _, m := range message.FindAllString(text, -1) {
		all = append(all, strings.Join(strings.Fields(m), " "))
	}
	return strings.Join(all, "\n")
}

// capture converts recorded traffic to a pcap file. snoop/testdata/conversation.rec describes the input format.
func capture(t *testing.T, record string) []byte {
	t.Helper()
	const ethernet = 1
	file := binary.LittleEndian.AppendUint32(nil, 0xa1b2c3d4)
	for _, n := range []uint32{2 | 4<<16, 0, 0, 1 << 16, ethernet} {
		file = binary.LittleEndian.AppendUint32(file, n)
	}
	micros := uint32(0)
	sent := make(map[string]uint32) // bytes sent so far, per connection and direction
	for line := range strings.Lines(record) {
		words := strings.Fields(line)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		wait, err := strconv.Atoi(words[0])
		testutil.OK(t, err)
		micros += uint32(wait)
		if words[2] != ">" && words[2] != "<" {
			continue
		}
		var data []byte
		for _, word := range words[3:] {
			digits, times, _ := strings.Cut(word, "*")
			b, err := hex.DecodeString(digits)
			testutil.OK(t, err)
			n, _ := strconv.Atoi(times)
			data = append(data, bytes.Repeat(b, max(n, 1))...)
		}
		conn, err := strconv.Atoi(words[1])
		testutil.OK(t, err)
		there, back := words[1]+">", words[1]+"<"
		from, to := uint16(40000+conn), uint16(9001)
		if words[2] == "<" {
			from, to, there, back = to, from, back, there
		}
		p := packet(from, to, sent[there], sent[back], data)
		sent[there] += uint32(len(data))
		for _, n := range []uint32{1 + micros/1e6, micros % 1e6, uint32(len(p)), uint32(len(p))} {
			file = binary.LittleEndian.AppendUint32(file, n)
		}
		file = append(file, p...)
	}
	return file
}

// packet returns an Ethernet frame that holds a TCP segment between two loopback ports. Checksums are left zero.
func packet(from, to uint16, seq, ack uint32, data []byte) []byte {
	const ip, tcp = 20, 20
	p := append(make([]byte, 12), 0x08, 0x00)
	p = append(p, 0x45, 0)
	p = binary.BigEndian.AppendUint16(p, uint16(ip+tcp+len(data)))
	p = append(p, 0, 0, 0x40, 0, 64, 6, 0, 0, 127, 0, 0, 1, 127, 0, 0, 1)
	p = binary.BigEndian.AppendUint16(p, from)
	p = binary.BigEndian.AppendUint16(p, to)
	p = binary.BigEndian.AppendUint32(p, 1+seq)
	p = binary.BigEndian.AppendUint32(p, 1+ack)
	p = append(p, tcp/4<<4, 0x18, 0xff, 0xff, 0, 0, 0, 0)
	return append(p, data...)
}
