package tickets

import (
	"regexp"
	"slices"
	"unicode/utf8"
)

// singleKeySizes lists the sizes of the binary files that hold one key.
var singleKeySizes = []int{48, 80, 92}

// textKeyFile matches the start of the key files for HAProxy, H2O and Envoy.
var textKeyFile = regexp.MustCompile(`^([A-Za-z0-9+/]{107}=\n){3}$` +
	`|^- name: [0-9a-f]{32}\n  cipher: ` +
	`|^\{"resources": \[\{\n.*\n  "name": "session_ticket_keys"`)

// IsKeyFile reports whether content looks like a ticket key file. It does not recognize the formats dnsdist and raw,
// which are random bytes of varying length, like any encrypted file.
func IsKeyFile(content []byte) bool {
	isSingleKey := slices.Contains(singleKeySizes, len(content)) && !utf8.Valid(content)
	return isSingleKey || textKeyFile.Match(content)
}
