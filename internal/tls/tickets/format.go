package tickets

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A Format is what one kind of server reads.
type Format struct {
	Name  string
	About string // for people: what the files are
	Keeps int    // how many keys such a server has at a time, the one that it encrypts with among them; 0: any number
	write func(r Ring, now time.Time) []content
}

// A content is what belongs into one file. The suffix is that of the file's name.
type content struct {
	suffix string
	data   []byte
}

// Formats are all formats, by name.
var Formats = []Format{
	{"apache", "48 bytes, for SSLSessionTicketKeyFile", 1, current("apache", 48)},
	{"dnsdist", "80 bytes a key, for ticketKeyFile", dnsdistKeeps, func(r Ring, _ time.Time) []content {
		return whole(joined(dnsdistKeys(r), "dnsdist", 80))
	}},
	{"envoy", "a resource of SDS in JSON, for session_ticket_keys_sds_secret_config", 0, envoy},
	{"h2o", "YAML, for ssl-session-resumption", 0, h2o},
	{"haproxy", "three lines, for tls-ticket-keys", 3, func(r Ring, _ time.Time) []content {
		var b strings.Builder
		for _, line := range haproxyLines(r) {
			b.WriteString(line + "\n")
		}
		return whole([]byte(b.String()))
	}},
	{"lighttpd", "92 bytes, for ssl.stek-file", 3, lighttpd},
	{"nghttpx", "48 bytes, for tls-ticket-key-file; a file for each key", 0, files("nghttpx", 48)},
	{"nginx", "80 bytes, for ssl_session_ticket_key; a file for each key", 0, files("nginx", 80)},
	{"node", "48 bytes, for ticketKeys and setTicketKeys", 1, current("node", 48)},
	{"raw", "32 bytes a key, the first encrypts, as Go's SetSessionTicketKeys takes them", 0,
		func(r Ring, _ time.Time) []content {
			keys := append([]Key{r.Current}, r.decrypting()...)
			return whole(joined(keys, "raw", 32))
		}},
}

// FindFormat returns the format of a name.
func FindFormat(name string) (*Format, error) {
	for i := range Formats {
		if Formats[i].Name == strings.ToLower(name) {
			return &Formats[i], nil
		}
	}
	return nil, fmt.Errorf("there is no format %q: give one of %s", name, strings.Join(FormatNames(), ", "))
}

// FormatNames are the names of all formats.
func FormatNames() (names []string) {
	for _, f := range Formats {
		names = append(names, f.Name)
	}
	return names
}

// Holds is how long a server of this format can resume a ticket of a set: a ticket's whole life, unless the server has
// too few keys for that.
func (f *Format) Holds(s *Set) time.Duration {
	switch f.Keeps {
	case 0:
		return s.Life
	case 1:
		return 0 // only until the next rotation, which may be right after
	}
	return min(s.Life, time.Duration(f.Keeps-2)*s.Every) // one of them is the next key
}

// decrypting are all keys but the one that encrypts.
func (r Ring) decrypting() []Key {
	keys := slices.Clone(r.Old)
	if r.Next.ID != r.Current.ID {
		keys = append(keys, r.Next)
	}
	return keys
}

func whole(data []byte) []content { return []content{{"", data}} }

func joined(keys []Key, format string, size int) []byte {
	var b []byte
	for _, k := range keys {
		b = append(b, k.bytes(format, size)...)
	}
	return b
}

// current writes the key that encrypts.
func current(format string, size int) func(Ring, time.Time) []content {
	return func(r Ring, _ time.Time) []content { return whole(r.Current.bytes(format, size)) }
}

// files writes each key to a file of its own: the one that encrypts, the next, and those of the past. The server's
// settings name as many of them as its set may need, which is not known at a boot without the cluster. So all are
// always there.
func files(format string, size int) func(Ring, time.Time) []content {
	return func(r Ring, _ time.Time) []content {
		out := []content{{"", r.Current.bytes(format, size)}, {".next", r.Next.bytes(format, size)}}
		for i := range MaxOld {
			k := r.Current // until there is an older one
			if i < len(r.Old) {
				k = r.Old[i]
			}
			out = append(out, content{"." + strconv.Itoa(i+1), k.bytes(format, size)})
		}
		return out
	}
}

// dnsdistKeeps is how many keys dnsdist has, unless its numberOfTicketsKeys is another.
const dnsdistKeeps = 5

// dnsdistKeys are the keys as dnsdist reads them: each pushes its oldest one out, and the last encrypts. There are
// always enough to push out all that it had.
func dnsdistKeys(r Ring) []Key {
	keys := append([]Key{r.Current, r.Next}, r.Old...)
	for len(keys) < dnsdistKeeps {
		keys = append(keys, keys[len(keys)-1])
	}
	slices.Reverse(keys)
	return keys
}

// haproxyLines are the keys as haproxy has them: the last but one encrypts, and only the last three count.
func haproxyLines(r Ring) (lines []string) {
	before := r.Current
	if len(r.Old) > 0 {
		before = r.Old[0]
	}
	for _, k := range []Key{before, r.Current, r.Next} {
		lines = append(lines, base64.StdEncoding.EncodeToString(k.bytes("haproxy", 80)))
	}
	return lines
}

// h2o writes all keys with their times, by which h2o chooses.
func h2o(r Ring, _ time.Time) []content {
	var b strings.Builder
	for _, k := range append([]Key{r.Current}, r.decrypting()...) {
		key := k.bytes("h2o", 16+32+64)
		fmt.Fprintf(&b, "- name: %x\n  cipher: AES-256-CBC\n  hash: SHA256\n  key: %x\n  not_before: %d\n  "+
			"not_after: %d\n",
			key[:16], key[16:], k.From.Unix(), k.Until.Unix())
	}
	return whole([]byte(b.String()))
}

// ahead is how long before it encrypts a key is in lighttpd's file, which has one key and is read once in 64 s.
const ahead = 150 * time.Second

// lighttpd writes the key that encrypts, and shortly before its time the next one. lighttpd remembers the last three.
func lighttpd(r Ring, now time.Time) []content {
	k := r.Current
	if left := r.Next.From.Sub(now); left <= min(ahead, r.Next.From.Sub(r.Current.From)/2) {
		k = r.Next
	}
	b := binary.NativeEndian.AppendUint32(nil, 0)
	b = binary.NativeEndian.AppendUint32(b, uint32(k.From.Unix()))
	b = binary.NativeEndian.AppendUint32(b, uint32(k.Until.Unix()))
	return whole(append(b, k.bytes("lighttpd", 80)...))
}

// envoy writes what a file-based secret discovery service reads. Envoy parses a file as YAML or as JSON depending on
// its name, and JSON is valid in both cases.
func envoy(r Ring, _ time.Time) []content {
	var keys []string
	for _, k := range append([]Key{r.Current}, r.decrypting()...) {
		keys = append(keys, `{"inline_bytes": "`+base64.StdEncoding.EncodeToString(k.bytes("envoy", 80))+`"}`)
	}
	return whole(fmt.Appendf(nil, envoyResource, strings.Join(keys, ",\n    ")))
}

const envoyResource = `{"resources": [{
  "@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret",
  "name": "session_ticket_keys",
  "session_ticket_keys": {"keys": [
    %s
  ]}
}]}
`

// Go gives the keys as Go's SetSessionTicketKeys takes them. They are those of the format raw.
func (r Ring) Go() (keys [][32]byte) {
	for _, k := range append([]Key{r.Current}, r.decrypting()...) {
		keys = append(keys, [32]byte(k.bytes("raw", 32)))
	}
	return keys
}
