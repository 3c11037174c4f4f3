// Package bytesize parses and formats human-readable byte counts, such as 512MiB.
package bytesize

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode"

	"github.com/distcache/distcache/internal/base/textfile"
)

// Syntax describes the input that Parse accepts, for use in error messages.
const Syntax = "a size such as 512MiB or 2GiB"

// Parse parses a byte count with an optional, case-insensitive unit. All units are binary: MB and M mean MiB, as in the
// settings of memcached, PostgreSQL and systemd, and so does Mi, as in Kubernetes.
func Parse(s string) (int64, error) {
	number := strings.ToLower(textfile.CompactUnits(s))
	unit := int64(1)
	if i := strings.IndexFunc(number, unicode.IsLetter); i >= 0 {
		switch number[i:] {
		case "b":
		case "k", "kb", "ki", "kib":
			unit = 1 << 10
		case "m", "mb", "mi", "mib":
			unit = 1 << 20
		case "g", "gb", "gi", "gib":
			unit = 1 << 30
		case "t", "tb", "ti", "tib":
			unit = 1 << 40
		default:
			return 0, fmt.Errorf("not %q", s)
		}
		number = number[:i]
	}
	n, err := strconv.ParseInt(number, 10, 64)
	if err != nil || n < 0 || n > math.MaxInt64/unit {
		return 0, fmt.Errorf("not %q", s)
	}
	return n * unit, nil
}

// Format formats a byte count with a suitable binary unit, for example "1.5 KiB".
func Format(bytes int64) string {
	if bytes < 1<<10 {
		return fmt.Sprintf("%d B", bytes)
	}
	n, unit := float64(bytes)/(1<<10), 0
	for n >= 1<<10 && unit < 3 {
		n, unit = n/(1<<10), unit+1
	}
	return fmt.Sprintf("%.1f %ciB", n, "KMGT"[unit])
}
