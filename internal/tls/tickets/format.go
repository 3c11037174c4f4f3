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
	Name    string
	About   string // for people: what the files are
	MaxKeys int    // how many keys such a server has at a time, the one that it encrypts with among them; 0: any number
	render  func(r Ring, now time.Time) []keyFile
}

// A content is what belongs into one file. The suffix is that of the file's name.
type keyFile struct {
	suffix string
	data   []byte
}

// Formats are all formats, by name.
var Formats = []Format{
	{"apache", "48 bytes, for SSLSessionTicketKeyFile", 1, currentKeyOnly("apache", 48)},
	{"dnsdist", "80 bytes a key, for ticketKeyFile", dnsdistMaxKeys, func(r Ring, _ time.Time) []keyFile {
		return singleFile(concatKeys(dnsdistKeys(r), "dnsdist", 80))
	}},
	{"envoy", "a resource of SDS in JSON, for session_ticket_keys_sds_secret_config", 0, envoy},
	{"h2o", "YAML, for ssl-session-resumption", 0, h2o},
	{"haproxy", "three lines, for tls-ticket-keys", 3, func(r Ring, _ time.Time) []keyFile {
		var b strings.Builder
		for _, line := range haproxyLines(r) {
			b.WriteString(line + "\n")
		}
		return singleFile([]byte(b.String()))
	}},
	{"lighttpd", "92 bytes, for ssl.stek-file", 3, lighttpd},
	{"nghttpx", "48 bytes, for tls-ticket-key-file; a file for each key", 0, filePerKey("nghttpx", 48)},
	{"nginx", "80 bytes, for ssl_session_ticket_key; a file for each key", 0, filePerKey("nginx", 80)},
	{"node", "48 bytes, for ticketKeys and setTicketKeys", 1, currentKeyOnly("node", 48)},
	{"raw", "32 bytes a key, the first encrypts, as Go's SetSessionTicketKeys takes them", 0,
		func(r Ring, _ time.Time) []keyFile {
			keys := append([]Key{r.Current}, r.decrypting()...)
			return singleFile(concatKeys(keys, "raw", 32))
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
func (f *Format) ResumableFor(s *Set) time.Duration {
	switch f.MaxKeys {
	case 0:
		return s.Life
	case 1:
		return 0 // only until the next rotation, which may be right after
	}
	return min(s.Life, time.Duration(f.MaxKeys-2)*s.Every) // one of them is the next key
}

// decrypting are all keys but the one that encrypts.
func (r Ring) decrypting() []Key {
	keys := slices.Clone(r.Old)
	if r.Next.ID != r.Current.ID {
		keys = append(keys, r.Next)
	}
	return keys
}

func singleFile(data []byte) []keyFile { return []keyFile{{"", data}} }

func concatKeys(keys []Key, format string, size int) []byte {
	var b []byte
	for _, k := range keys {
		b = append(b, k.derive(format, size)...)
	}
	return b
}

// current writes the key that encrypts.
func currentKeyOnly(format string, size int) func(Ring, time.Time) []keyFile {
	return func(r Ring, _ time.Time) []keyFile { return singleFile(r.Current.derive(format, size)) }
}

// files writes each key to a file of its own: the one that encrypts, the next, and those of the past. The server's
// settings name as many of them as its set may need, which is not known at a boot without the cluster. So all are
// always there.
func filePerKey(format string, size int) func(Ring, time.Time) []keyFile {
	return func(r Ring, _ time.Time) []keyFile {
		out := []keyFile{{"", r.Current.derive(format, size)}, {".next", r.Next.derive(format, size)}}
		for i := range MaxOld {
			k := r.Current // until there is an older one
			if i < len(r.Old) {
				k = r.Old[i]
			}
			out = append(out, keyFile{"." + strconv.Itoa(i+1), k.derive(format, size)})
		}
		return out
	}
}

// dnsdistMaxKeys is how many keys dnsdist has, unless its numberOfTicketsKeys is another.
const dnsdistMaxKeys = 5

// dnsdistKeys are the keys as dnsdist reads them: each pushes its oldest one out, and the last encrypts. There are
// always enough to push out all that it had.
func dnsdistKeys(r Ring) []Key {
	keys := append([]Key{r.Current, r.Next}, r.Old...)
	for len(keys) < dnsdistMaxKeys {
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
		lines = append(lines, base64.StdEncoding.EncodeToString(k.derive("haproxy", 80)))
	}
	return lines
}

// h2o writes all keys with their times, by which h2o chooses.
func h2o(r Ring, _ time.Time) []keyFile {
	var b strings.Builder
	for _, k := range append([]Key{r.Current}, r.decrypting()...) {
		key := k.derive("h2o", 16+32+64)
		fmt.Fprintf(&b, "- name: %x\n  cipher: AES-256-CBC\n  hash: SHA256\n  key: %x\n  not_before: %d\n  "+
			"not_after: %d\n",
			key[:16], key[16:], k.From.Unix(), k.Until.Unix())
	}
	return singleFile([]byte(b.String()))
}

// ahead is how long before it encrypts a key is in lighttpd's file, which has one key and is read once in 64 s.
const lighttpdLeadTime = 150 * time.Second

// lighttpd writes the key that encrypts, and shortly before its time the next one. lighttpd remembers the last three.
func lighttpd(r Ring, now time.Time) []keyFile {
	k := r.Current
	if left := r.Next.From.Sub(now); left <= min(lighttpdLeadTime, r.Next.From.Sub(r.Current.From)/2) {
		k = r.Next
	}
	b := binary.NativeEndian.AppendUint32(nil, 0)
	b = binary.NativeEndian.AppendUint32(b, uint32(k.From.Unix()))
	b = binary.NativeEndian.AppendUint32(b, uint32(k.Until.Unix()))
	return singleFile(append(b, k.derive("lighttpd", 80)...))
}

// envoy writes what a file-based secret discovery service reads. Envoy parses a file as YAML or as JSON depending on
// its name, and JSON is valid in both cases.
func envoy(r Ring, _ time.Time) []keyFile {
	var keys []string
	for _, k := range append([]Key{r.Current}, r.decrypting()...) {
		keys = append(keys, `{"inline_bytes": "`+base64.StdEncoding.EncodeToString(k.derive("envoy", 80))+`"}`)
	}
	return singleFile(fmt.Appendf(nil, envoyResource, strings.Join(keys, ",\n    ")))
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
		keys = append(keys, [32]byte(k.derive("raw", 32)))
	}
	return keys
}
