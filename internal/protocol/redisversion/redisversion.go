// Package redisversion validates the Redis version that the Redis front end reports to its clients.
package redisversion

import (
	"fmt"
	"strconv"
	"strings"
)

// Default is the Redis version whose replies the front end reproduces.
const Default = "7.0.15"

// Parse returns the version in text, such as "7.4" or "7.4.1", in the form MAJOR.MINOR.PATCH. ok is false unless text
// has two or three numbers up to 255, which is the range of Lua's redis.REDIS_VERSION_NUM.
func Parse(text string) (version string, ok bool) {
	var numbers [3]uint64
	parts := strings.Split(text, ".")
	if len(parts) < 2 || len(parts) > len(numbers) {
		return "", false
	}
	for i, part := range parts {
		var err error
		if numbers[i], err = strconv.ParseUint(part, 10, 8); err != nil {
			return "", false
		}
	}
	return fmt.Sprintf("%d.%d.%d", numbers[0], numbers[1], numbers[2]), true
}
