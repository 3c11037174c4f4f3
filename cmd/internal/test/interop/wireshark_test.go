package interop

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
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
			got, problems := dissect(t, string(record), twoPasses)
			if n := strings.Count(string(want), "MALFORMED"); len(problems) != n {
				t.Errorf("tshark reported %q, want %d problems", problems, n)
			}
			if got, want := messages(got), messages(string(want)); !slices.Equal(got, want) {
				t.Errorf("tshark decoded\n%s\nwant, as dc_snoop decodes it,\n%s",
					strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
		})
	}
}

// TestWiresharkReportsOnlyViolations checks which bytes the dissector calls malformed if they are not a message.
func TestWiresharkReportsOnlyViolations(t *testing.T) {
	needs(t, "tshark")
	t.Parallel()
	const (
		open = "0 1 open\n"
		get  = "0 1 > 00110000 00 00000001 00 01 01 0002 6964\n"
		junk = "0 1 > 474554202f20\n"
	)
	for name, c := range map[string]struct {
		record             string
		messages, problems int
	}{
		"another protocol": {open + junk, 0, 1},
		"TLS":              {open + "0 1 > 160301 0001 01\n0 1 < 170303 0001 02\n0 1 > 170303 0001 03\n", 0, 0},
		// The other connections began before the capture.
		"rest of a message":    {junk + get, 1, 0},
		"junk after a message": {junk + get + junk, 1, 1},
		"like a Raft header":   {"0 1 > 52 0161 0162 0163\n" + get, 1, 0},
		"responses to a HAVE about the server, and to a GET in PROVEN": {
			"0 1 < 00110000 01 00000001 00 03 01 0002 010f  00110000 01 00000002 01 0e 01 0005 68656c6c6f\n", 2, 0},
	} {
		t.Run(name, func(t *testing.T) {
			got, problems := dissect(t, c.record)
			if len(messages(got)) != c.messages || len(problems) != c.problems {
				t.Errorf("want %d messages and %d problems, got\n%s", c.messages, c.problems, got)
			}
		})
	}
}

var (
	message          = regexp.MustCompile(`[A-Z_0-9]+ +uid=[^;\t\n]*`)
	dissectorProblem = regexp.MustCompile(`The protocol is broken|Lua Error.*|Malformed.*|OPERATION_\d+`)
)

// twoPasses is the flag with which tshark dissects each packet twice, as Wireshark does.
const twoPasses = "-2"

// dissect returns the dissector's output for recorded traffic, and the problems in that output: malformed packets,
// errors of the dissector, and operations without a name. The flags are passed to tshark.
func dissect(t *testing.T, record string, flags ...string) (text string, problems []string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "capture.pcap")
	testutil.OK(t, os.WriteFile(file, capture(t, record), 0o600))
	command := []string{"tshark", "-n", "-r", file,
		"-X", "lua_script:" + testutil.SourcePath("docs/wireshark/distcache.lua"),
		"-T", "fields", "-E", "aggregator=;", "-e", "distcache.summary", "-e", "distcache.node",
		"-e", "_ws.expert.message"}
	text = output(t, append(command, flags...)...)
	return text, dissectorProblem.FindAllString(text, -1)
}

// messages extracts the protocol message summaries from text, with runs of spaces collapsed.
func messages(text string) (all []string) {
	for _, m := range message.FindAllString(text, -1) {
		all = append(all, strings.Join(strings.Fields(m), " "))
	}
	return all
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
	add := func(p []byte) {
		for _, n := range []uint32{1 + micros/1e6, micros % 1e6, uint32(len(p)), uint32(len(p))} {
			file = binary.LittleEndian.AppendUint32(file, n)
		}
		file = append(file, p...)
	}
	sent := make(map[string]uint32) // bytes sent so far, per connection and direction
	for line := range strings.Lines(record) {
		words := strings.Fields(line)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		wait, err := strconv.Atoi(words[0])
		testutil.OK(t, err)
		micros += uint32(wait)
		conn, err := strconv.Atoi(words[1])
		testutil.OK(t, err)
		from, to := uint16(40000+conn), uint16(9001)
		if words[2] == "open" {
			add(packet(from, to, tcpSYN, 0, 0, nil))
			add(packet(to, from, tcpSYN|tcpACK, 0, 1, nil))
		}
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
		there, back := words[1]+">", words[1]+"<"
		if words[2] == "<" {
			from, to, there, back = to, from, back, there
		}
		add(packet(from, to, tcpACK, 1+sent[there], 1+sent[back], data))
		sent[there] += uint32(len(data))
	}
	return file
}

// These are flags of a TCP segment.
const (
	tcpSYN = 0x02
	tcpACK = 0x10
)

// packet returns an Ethernet frame that holds a TCP segment between two loopback ports. Checksums are left zero.
func packet(from, to uint16, flags byte, seq, ack uint32, data []byte) []byte {
	const ip, tcp = 20, 20
	p := append(make([]byte, 12), 0x08, 0x00)
	p = append(p, 0x45, 0)
	p = binary.BigEndian.AppendUint16(p, uint16(ip+tcp+len(data)))
	p = append(p, 0, 0, 0x40, 0, 64, 6, 0, 0, 127, 0, 0, 1, 127, 0, 0, 1)
	p = binary.BigEndian.AppendUint16(p, from)
	p = binary.BigEndian.AppendUint16(p, to)
	p = binary.BigEndian.AppendUint32(p, seq)
	p = binary.BigEndian.AppendUint32(p, ack)
	p = append(p, tcp/4<<4, flags, 0xff, 0xff, 0, 0, 0, 0)
	return append(p, data...)
}
