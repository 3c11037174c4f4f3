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

// A Format is the ticket key file format of one TLS server program, such as nginx.
type Format struct {
	Name  string
	About string // About describes the files in help texts.
	// MaxKeys is how many keys the server holds at once, including the encryption key. Zero means no limit.
	MaxKeys int
	render  func(r Ring, now time.Time) []keyFile
}

// A keyFile is the content of one ticket key file. Its path is the target's File followed by suffix.
type keyFile struct {
	suffix string
	data   []byte
}

// Formats lists the supported key file formats, sorted by name.
var Formats = []Format{
	{"apache", "48 bytes, for SSLSessionTicketKeyFile", 1, currentKeyOnly("apache", 48)},
	{"dnsdist", "80 bytes per key, for ticketKeyFile", dnsdistMaxKeys, func(r Ring, _ time.Time) []keyFile {
		return singleFile(concatKeys(dnsdistKeys(r), "dnsdist", 80))
	}},
	{"envoy", "an SDS resource in JSON, for session_ticket_keys_sds_secret_config", 0, envoy},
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
	{"raw", "32 bytes per key, the encryption key first, for Go's SetSessionTicketKeys", 0,
		func(r Ring, _ time.Time) []keyFile {
			keys := append([]Key{r.Current}, r.decrypting()...)
			return singleFile(concatKeys(keys, "raw", 32))
		}},
}

// FindFormat returns the format with the given name, ignoring case.
func FindFormat(name string) (*Format, error) {
	for i := range Formats {
		if Formats[i].Name == strings.ToLower(name) {
			return &Formats[i], nil
		}
	}
	return nil, fmt.Errorf("unknown format %q: use one of %s", name, strings.Join(FormatNames(), ", "))
}

// FormatNames returns the names of all supported formats.
func FormatNames() (names []string) {
	for _, f := range Formats {
		names = append(names, f.Name)
	}
	return names
}

// ResumableFor returns how long a server that uses format f is guaranteed to resume a ticket from the key set s. This
// is the full ticket lifetime, unless the server holds too few old keys.
func (f *Format) ResumableFor(s *Set) time.Duration {
	switch f.MaxKeys {
	case 0:
		return s.Life
	case 1:
		// The TLS server holds only one ticket key, so its tickets become invalid at the next key rotation, which may
		// happen at any moment.
		return 0
	}
	// The current key and the next key leave MaxKeys-2 slots for old keys. Each old key covers one rotation interval.
	return min(s.Life, time.Duration(f.MaxKeys-2)*s.Every)
}

// decrypting returns the keys that are used only for decryption: the old keys and the next key.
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

// currentKeyOnly returns a render function that produces one file with only the current encryption key, size bytes
// long.
func currentKeyOnly(format string, size int) func(Ring, time.Time) []keyFile {
	return func(r Ring, _ time.Time) []keyFile { return singleFile(r.Current.derive(format, size)) }
}

// filePerKey returns a function that renders each ticket key as a separate file: the current key, the next key and the
// old keys.
//
// There are always MaxOld files for old keys, even if there are fewer old keys. The TLS server's configuration lists
// the files by name, so they must exist even when the cluster cannot be asked how many keys there are.
func filePerKey(format string, size int) func(Ring, time.Time) []keyFile {
	return func(r Ring, _ time.Time) []keyFile {
		out := []keyFile{{"", r.Current.derive(format, size)}, {".next", r.Next.derive(format, size)}}
		for i := range MaxOld {
			k := r.Current // If there are not enough old keys yet, fill the file with the current key.
			if i < len(r.Old) {
				k = r.Old[i]
			}
			out = append(out, keyFile{"." + strconv.Itoa(i+1), k.derive(format, size)})
		}
		return out
	}
}

// dnsdistMaxKeys is how many ticket keys dnsdist holds by default (its numberOfTicketsKeys setting).
const dnsdistMaxKeys = 5

// dnsdistKeys returns the keys of r in the order in which dnsdist must load them. dnsdist encrypts with the key that it
// loaded most recently, so the current key goes at the end. The list is padded with duplicates to dnsdistMaxKeys, so
// that it pushes out all the keys that dnsdist held before.
func dnsdistKeys(r Ring) []Key {
	keys := append([]Key{r.Current, r.Next}, r.Old...)
	for len(keys) < dnsdistMaxKeys {
		keys = append(keys, keys[len(keys)-1])
	}
	slices.Reverse(keys)
	return keys
}

// haproxyLines returns the previous, current and next key in base64, as the lines of an HAProxy key file. HAProxy uses
// only the last three keys of a file, and encrypts with the second to last.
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

// h2o renders the YAML key file for H2O. The file lists every key with its validity period, which H2O uses to select a
// key.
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

// lighttpdLeadTime is how far in advance a new ticket key is written to lighttpd's key file. lighttpd reads the file
// only every 64 seconds, and must have the key before other servers start to encrypt with it.
const lighttpdLeadTime = 150 * time.Second

// lighttpd renders lighttpd's key file, which holds one key: the current key, or the next key shortly before it takes
// effect. lighttpd remembers the last three keys that it has read.
//
// The format has times of 32 bits. They wrap in 2106, or in 2038 for a reader that takes them as signed.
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

// envoy renders a key file for Envoy's file-based secret discovery service (SDS). Envoy parses the file as YAML or as
// JSON depending on its name, and JSON is valid in both cases.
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

// Go returns the keys in the form that tls.Config.SetSessionTicketKeys takes. They are the same keys as in the "raw"
// file format.
func (r Ring) Go() (keys [][32]byte) {
	for _, k := range append([]Key{r.Current}, r.decrypting()...) {
		keys = append(keys, [32]byte(k.derive("raw", 32)))
	}
	return keys
}
