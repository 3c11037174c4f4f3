package logtime

import (
	"fmt"
	"strings"
	"time"
)

// Slack is how far a clock may differ from the voters' before something is done or said about it: more than an answer
// may be wrong.
const MaxSkew = time.Second

// An Offset is how far a member's wall clock is ahead of the voters', or behind when it is negative.
type Offset struct {
	Node   string
	Offset time.Duration
}

// Wrong says which clocks differ from the voters', empty when none does.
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
