package logtime

import (
	"fmt"
	"strings"
	"time"
)

// MaxSkew is how far a clock may differ from the median of the voters' clocks before the difference is corrected or
// reported. It exceeds the measurement error of a clock request.
const MaxSkew = time.Second

// An Offset is how far a member's wall clock is ahead of the median of the voters' clocks. It is negative if the clock
// is behind.
type Offset struct {
	Node   string
	Offset time.Duration
}

// DescribeSkew describes the offsets that exceed MaxSkew, for example "n1 is 5s ahead". It returns "" if there are
// none.
func DescribeSkew(offsets []Offset) string {
	var parts []string
	for _, o := range offsets {
		switch {
		case o.Offset > MaxSkew:
			parts = append(parts, fmt.Sprintf("%s is %v ahead", o.Node, o.Offset.Round(time.Second)))
		case o.Offset < -MaxSkew:
			parts = append(parts, fmt.Sprintf("%s is %v behind", o.Node, -o.Offset.Round(time.Second)))
		}
	}
	return strings.Join(parts, ", ")
}
